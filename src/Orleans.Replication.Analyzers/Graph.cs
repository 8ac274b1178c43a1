namespace Orleans.Replication.Analyzers;

/// <summary>
/// Searches in linear time, and without recursion. Code can have any depth and any cycle, and a stack overflow in an
/// analyzer ends the compiler.
/// </summary>
internal static class Graph
{
    /// <summary>Returns a node and its successors, up to the first null. They must not form a cycle.</summary>
    public static IEnumerable<T> Chain<T>(T? first, Func<T, T?> next)
        where T : class
    {
        for (var node = first; node is not null; node = next(node))
            yield return node;
    }

    /// <summary>Returns a node and all that it leads to, each once.</summary>
    public static IEnumerable<T> Reach<T>(T first, Func<T, IEnumerable<T>> next) =>
        Spread([(first, true)], next).Select(reached => reached.Key);

    /// <summary>Passes the mark of each origin on to all nodes that it leads to. Returns the marks of each node.</summary>
    /// <param name="origins">The first nodes, with their marks. Earlier ones come first in the result.</param>
    /// <param name="next">Returns the successors of a node.</param>
    /// <param name="maxMarks">A node ignores further marks. So this limits how often it is visited.</param>
    public static ILookup<TNode, TMark> Spread<TNode, TMark>(
        IEnumerable<(TNode Node, TMark Mark)> origins, Func<TNode, IEnumerable<TNode>> next, int maxMarks = 1)
    {
        Dictionary<TNode, List<TMark>> marked = [];
        Stack<TNode> open = [];
        foreach (var (origin, mark) in origins)
        {
            open.Push(origin);
            while (open.Count > 0)
            {
                var node = open.Pop();
                if (!marked.TryGetValue(node, out var marks))
                    marked[node] = marks = [];
                if (marks.Count == maxMarks || marks.Contains(mark))
                    continue;
                marks.Add(mark);
                foreach (var successor in next(node))
                    open.Push(successor);
            }
        }

        return marked.SelectMany(node => node.Value, (node, mark) => (node.Key, Mark: mark))
            .ToLookup(one => one.Key, one => one.Mark);
    }
}

using System.Diagnostics.CodeAnalysis;
using System.Linq.Expressions;
using System.Reflection;

namespace Orleans.Replication.Methods;

/// <summary>Turns a lambda such as <c>s => s.Reserve(count)</c> into a <see cref="MethodCall{TState, TResult}"/>.</summary>
internal static class CallReader
{
    /// <exception cref="ArgumentException">
    /// The lambda is not one call of a valid operation, or an argument uses the state.
    /// </exception>
    public static MethodCall<TState, TResult> Read<TState, TResult>(LambdaExpression call)
    {
        ArgumentNullException.ThrowIfNull(call);
        if (call.Body is not MethodCallExpression body || body.Object != call.Parameters[0])
            throw new ArgumentException(
                $"'{call}' must be one call of an operation, such as 's => s.Reserve(count)'.", nameof(call));
        var method = StateMethods.Of<TState>().Find(body.Method)
            ?? throw new ArgumentException(
                $"{typeof(TState).Name}.{body.Method.Name} needs the attribute [Operation].", nameof(call));
        if (method.Problem is { } problem)
            throw new ArgumentException(problem, nameof(call));
        if (!method.Returns<TResult>())
            throw new ArgumentException($"{method} returns {method.ResultType}, not {typeof(TResult)}.", nameof(call));

        List<Argument> arguments = new(method.Parameters.Length);
        foreach (var parameter in method.Parameters)
        {
            if (!parameter.IsContext)
                arguments.Add(parameter.Pack(Evaluate(body.Arguments[parameter.Position], call)));
        }

        return new(method.Name, [.. arguments]);
    }

    /// <summary>
    /// Reads constants, variables and their members directly. Compiling an expression would cost more than the write.
    /// </summary>
    private static object? Evaluate(Expression? argument, LambdaExpression call)
    {
        if (argument is null or ConstantExpression)
            return (argument as ConstantExpression)?.Value;

        // A boxed Nullable<T> is a T, which does not have the members of Nullable<T>.
        if (argument is MemberExpression member && Nullable.GetUnderlyingType(member.Member.DeclaringType!) is null)
        {
            var owner = Evaluate(member.Expression, call);
            if (owner is not null || member.Expression is null)
            {
                return member.Member is FieldInfo field
                    ? field.GetValue(owner)
                    : ((PropertyInfo)member.Member).GetValue(owner, BindingFlags.DoNotWrapExceptions, null, null, null);
            }

            // The interpreter throws what C# would throw.
            argument = member.Update(Expression.Constant(null, member.Expression.Type));
        }

        var check = new ArgumentCheck(call);
        check.Visit(argument);
        return Expression.Lambda<Func<object?>>(Expression.Convert(argument, typeof(object)))
            .Compile(preferInterpretation: !check.HasSpan)();
    }

    private sealed class ArgumentCheck(LambdaExpression call) : ExpressionVisitor
    {
        /// <summary>C# binds calls such as <c>array.Contains(x)</c> to a span, which the interpreter cannot hold.</summary>
        public bool HasSpan { get; private set; }

        [return: NotNullIfNotNull(nameof(node))]
        public override Expression? Visit(Expression? node)
        {
            HasSpan |= node is { Type.IsByRefLike: true };
            return base.Visit(node);
        }

        protected override Expression VisitParameter(ParameterExpression node) => node == call.Parameters[0]
            ? throw new ArgumentException(
                $"An argument in '{call}' uses the state, which only the leader has. Move that code into the method.")
            : node;
    }
}

using System.Linq.Expressions;
using System.Reflection;
using Orleans.Replication.Providers.StateRules.Indexes;

namespace Orleans.Replication.Testing.Tests.Indexes;

/// <summary>Two copies of a selector have other tokens and generated names, as the same selector has in two builds.</summary>
public sealed class SelectorCodeTests
{
    [Fact]
    public void Copies_of_a_selector_have_one_fingerprint()
    {
        Assert.Equal(Of(text => text.Split(' ').Select(word => word + "!")), Of(text => text.Split(' ').Select(word => word + "!")));
        Assert.Equal(Of(Words), Of(SameWords));
    }

    [Fact]
    public void Each_edit_of_the_own_code_changes_the_fingerprint()
    {
        SelectorCode[] all =
        [
            Of(text => [text]),
            Of(text => [text.ToUpperInvariant()]),
            Of(text => [text.Trim()]),
            Of(text => text.Length > 10 ? [text] : []),
            Of(text => text.Length >= 10 ? [text] : []),
            Of(text => text.Length > 11 ? [text] : []),
            Of(text => text.Split(' ').Select(word => word + "!")),
            Of(text => text.Split(' ').Select(word => word + "?")),
            Of(Words),
            Of(TrimmedWords),
        ];

        Assert.All(all, one => Assert.Equal(all.Length - 1, all.Count(one.Contradicts)));
    }

    [Fact]
    public void The_fingerprint_of_a_trigger_is_that_of_its_condition()
    {
        var empty = new StateTrigger<string, IGrain>("name", "type", "state", when: text => text.Length == 0, _ => Task.CompletedTask);
        var filled = new StateTrigger<string, IGrain>("name", "type", "state", when: text => text.Length > 0, _ => Task.CompletedTask);

        Assert.True(CodeOf(empty.Waiting).Contradicts(CodeOf(filled.Waiting)));
    }

    [Fact]
    public void Code_that_cannot_be_compared_contradicts_nothing()
    {
        Expression<Func<string, IEnumerable<string?>?>> expression = text => text.Split(' ', StringSplitOptions.None);

        Assert.False(Of(expression.Compile()).Contradicts(Of(Words)));
        Assert.False(new SelectorCode(SelectorCode.Compilation.Debug, 1).Contradicts(new(SelectorCode.Compilation.Release, 2)));
    }

    private static SelectorCode Of(Func<string, IEnumerable<string?>?> keys) => CodeOf(new StateIndex<string, string>("name", "type", "state", keys));

    private static SelectorCode CodeOf(StateIndex index) =>
        SelectorCode.Of((Delegate)typeof(StateIndex).GetProperty("Selector", BindingFlags.Instance | BindingFlags.NonPublic)!.GetValue(index)!);

    private static IEnumerable<string> Words(string text)
    {
        foreach (var word in text.Split(' '))
            yield return word;
    }

    private static IEnumerable<string> SameWords(string text)
    {
        foreach (var word in text.Split(' '))
            yield return word;
    }

    private static IEnumerable<string> TrimmedWords(string text)
    {
        foreach (var word in text.Split(' '))
            yield return word.Trim();
    }
}

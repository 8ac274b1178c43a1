using Orleans.Replication.Serialization.Contracts;
using Orleans.Serialization.Activators;

namespace Orleans.Replication.Testing.Tests.Contracts;

/// <summary>A binary member is added to a class of which Orleans runs no constructor. Each former build has only <c>Kind</c>.</summary>
public sealed class InitialValueTests(Builds builds) : IClassFixture<Builds>
{
    [Theory]
    [InlineData(typeof(WithValues), "Number Flag Text Items Money Zero Id Fraction Large field Assigned Inner")]
    [InlineData(typeof(WithDefaults), "Interval")]
    [InlineData(typeof(Generic<string>), "Items")]
    [InlineData(typeof(Derived), "Level")]
    [InlineData(typeof(Limit), "Count")]
    [InlineData(typeof(WithoutValues), "")]
    [InlineData(typeof(WithConstructor), "")]
    [InlineData(typeof(WithActivator), "")]
    public void A_new_member_that_would_miss_its_initial_value_is_a_break(Type type, string members)
    {
        var now = builds.Describe(Builds.Binary, type);
        var former = ContractText.Parse(ContractText.Write(now));
        former.Find(Builds.Binary, former.States.Values.Single().Type)!.Members.RemoveAll(member => member.Name != "Kind");

        var breaks = Builds.Compare(former, now).Breaks;

        Assert.All(breaks, one => Assert.Contains("not as its initial value", one, StringComparison.Ordinal));
        Assert.Equal(members, string.Join(' ', breaks.Select(one => one.Split('\'')[1].Split('.')[^1])));
        Assert.Empty(Builds.Compare(now, now).Breaks);
    }

    [GenerateSerializer]
    internal sealed class WithValues
    {
        [Id(10)] private readonly int _field = 3;

        public WithValues(string kind)
        {
            ArgumentNullException.ThrowIfNull(kind);
            Assigned = 7;
            Kind = kind;
        }

        [Id(0)] public string Kind { get; set; }

        [Id(1)] public int Number { get; set; } = 100;

        [Id(2)] public bool Flag { get; } = true;

        [Id(3)] public string Text { get; init; } = "";

        [Id(4)] public List<int> Items { get; set; } = [1, 2];

        [Id(5)] public decimal Money { get; set; } = 1m;

        [Id(6)] public int? Zero { get; set; } = 0;

        [Id(7)] public Guid Id { get; set; } = Guid.NewGuid();

        [Id(8)] public double Fraction { get; set; } = 0.5;

        [Id(9)] public long Large { get; set; } = -1;

        [Id(11)] public int Assigned { get; set; }

        [Id(12)] public WithConstructor Inner { get; set; } = new() { Level = 0 };

        public int Field => _field;
    }

#pragma warning disable CA1805 // The initial values are the subject.
    [GenerateSerializer]
    internal sealed class WithoutValues
    {
        public WithoutValues(string kind, int count, string? name = null)
        {
            Kind = kind;
            Count = Math.Max(count, 1);
            Twice = 2 * Count;
            Name = name;
            Reset = default;
            Missing = null;
        }

        [Id(0)] public string Kind { get; set; }

        [Id(1)] public int Count { get; set; }

        [Id(2)] public int Twice { get; set; }

        [Id(3)] public string? Name { get; set; }

        [Id(4)] public long Number { get; set; } = 0;

        [Id(5)] public string Text { get; set; } = null!;

        [Id(6)] public decimal Money { get; set; } = 0m;

        [Id(7)] public Guid Id { get; set; } = Guid.Empty;

        [Id(8)] public double Fraction { get; set; } = 0.0;

        [Id(9)] public DateTime Reset { get; set; }

        [Id(10)] public int? Missing { get; set; }

        [Id(11)] public bool Plain { get; set; }
    }
#pragma warning restore CA1805

    [GenerateSerializer]
    internal sealed record WithDefaults(string Kind, int Level, int Count = 0, DateTime At = default, int Interval = 60);

    [GenerateSerializer]
    internal sealed class Generic<T>(T kind)
    {
        [Id(0)] public T Kind { get; set; } = kind;

        [Id(1)] public List<T> Items { get; set; } = [];
    }

    [GenerateSerializer]
    internal sealed class WithConstructor
    {
        [Id(0)] public string? Kind { get; set; }

        [Id(1)] public int Level { get; set; } = 1;
    }

    [GenerateSerializer]
    internal abstract class Parent
    {
        [Id(0)] public int Level { get; set; } = 1;
    }

    [GenerateSerializer]
    internal sealed class Derived(string kind) : Parent
    {
        [Id(0)] public string Kind { get; set; } = kind;
    }

    [GenerateSerializer]
    internal struct Limit()
    {
        [Id(0)] public string? Kind { get; set; }

        [Id(1)] public int Count { get; set; } = 5;
    }

    [GenerateSerializer, UseActivator]
    internal sealed class WithActivator(string kind)
    {
        [Id(0)] public string Kind { get; set; } = kind;

        [Id(1)] public int Level { get; set; } = 1;
    }

    [RegisterActivator]
    internal sealed class Activator : IActivator<WithActivator>
    {
        public WithActivator Create() => new("");
    }
}

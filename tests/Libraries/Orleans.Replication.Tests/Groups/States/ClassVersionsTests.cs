using System.Globalization;
using System.Reflection;
using System.Runtime.CompilerServices;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Serialization.States;
using Orleans.Replication.Tables;
using Orleans.Replication.Tests.Providers.States;
using Orleans.Runtime;
using Orleans.Serialization;
using static Orleans.Replication.Tests.Groups.States.StockVersions;
using static Orleans.Replication.Tests.Groups.States.StockVersions.Around;

namespace Orleans.Replication.Tests.Groups.States;

/// <summary>
/// Each version of a class reads what each other one has stored, with seeded values, and with <c>StrictGrains</c>.
/// </summary>
public sealed class ClassVersionsTests(OrdinaryCodeTests.Strict silo) : IClassFixture<OrdinaryCodeTests.Strict>
{
    private static readonly Type[] Versions = [.. typeof(StockVersions).GetNestedTypes().Where(type => type != typeof(Around))];

    /// <summary>These give Sold a new place on purpose.</summary>
    private static readonly Type[] WithNewSold = [typeof(NewId), typeof(OldProperty), typeof(OldParameter)];

    public enum Position
    {
        State,
        Member,
        ListItem,
        DictionaryValue,
    }

    private interface IVersion
    {
        byte[] Write(object value, byte[] key);

        /// <returns>Null if the data around the value is not what was written.</returns>
        object? Read(byte[] record, byte[] key, bool isChecked);
    }

    [Theory]
    [InlineData(Position.State, 1)]
    [InlineData(Position.Member, 2)]
    [InlineData(Position.ListItem, 3)]
    [InlineData(Position.DictionaryValue, 4)]
    [Trait("Takes", "medium")]
    public void A_read_has_the_stored_meaning_or_is_refused_with_the_member(Position position, int seed)
    {
        var (random, faults, refusals) = (new Random(seed), new List<string>(), 0);
        var versions = Versions.ToDictionary(type => type, type => (IVersion)Activator.CreateInstance(
            typeof(Version<>).MakeGenericType(type), silo.Services(0), position)!);
        foreach (var (before, now) in Versions.SelectMany(before => Versions.Select(now => (before, now))))
        {
            var (value, key) =
                (Create(before, random), StateKey.Encode(GrainId.Create($"{position}-{before.Name}", "1"), "stock"));
            var record = versions[before].Write(value, key);
            var shared = NamesOf(before).Intersect(NamesOf(now)).ToList();
            bool Keeps(object? read, IEnumerable<string> names) =>
                read is not null && names.All(name => Find(read, name) == Find(value, name));
            try
            {
                var isReset = before != now && (WithNewSold.Contains(before) || WithNewSold.Contains(now));

                // Available takes the place of Sold, which looks like a rename. The manual lists that.
                isReset |= (before, now) == (typeof(WithoutFirst), typeof(Nested));
                if (!Keeps(versions[now].Read(record, key, isChecked: true), shared.Where(name => name != "Sold" || !isReset)))
                    faults.Add($"{now.Name} misreads {before.Name}");
            }
            catch (UnreadableStateException refusal)
            {
                refusals++;
                var hasOtherSections = refusal.Message.Contains("other base classes", StringComparison.Ordinal);
                if (!refusal.Message.Contains("The member '", StringComparison.Ordinal)
                    && !(hasOtherSections && position == Position.State))
                    faults.Add($"{now.Name} names no member of {before.Name}: {refusal.Message}");

                // A renamed member with another type is misread too, but the two versions share no name for it.
                var isRetyped = refusal.Message.Contains("and is now", StringComparison.Ordinal);
                if (!hasOtherSections && !isRetyped && shared.Count > 0
                    && Keeps(versions[now].Read(record, key, isChecked: false), shared))
                    faults.Add($"{now.Name} refuses {before.Name} without need: {refusal.Message}");
            }
        }

        Assert.True(faults.Count == 0, string.Join('\n', faults));
        Assert.InRange(refusals, 1, (Versions.Length * Versions.Length) - Versions.Length);
    }

    private static PropertyInfo[] MembersOf(Type type) => type.GetProperties();

    private static IEnumerable<string> NamesOf(Type type) =>
        MembersOf(type)
            .SelectMany(member => Versions.Contains(member.PropertyType) ? NamesOf(member.PropertyType) : [member.Name]);

    private static string? Find(object? value, string name) => value is null ? null : MembersOf(value.GetType())
        .Select(member => Versions.Contains(member.PropertyType) ? Find(member.GetValue(value), name)
            : member.Name == name ? Convert.ToString(member.GetValue(value), CultureInfo.InvariantCulture) : null)
        .FirstOrDefault(found => found is not null);

    /// <summary>Orleans writes small and large numbers in different forms.</summary>
    private static object Create(Type type, Random random)
    {
        if (!Versions.Contains(type))
            return Convert.ChangeType(random.Next(1, 1 << random.Next(16, 31)), type, CultureInfo.InvariantCulture);
        var value = RuntimeHelpers.GetUninitializedObject(type);
        foreach (var member in MembersOf(type))
            member.SetValue(value, Create(member.PropertyType, random));
        return value;
    }

    private sealed class Version<T>(IServiceProvider services, Position position) : IVersion
    {
        private const int After = 7;

        public byte[] Write(object value, byte[] key) => position switch
        {
            Position.State => Write((T)value, key),
            Position.Member => Write(new Shelf<T>((T)value, After), key),
            Position.ListItem => Write(new Shelf<List<T>>([(T)value], After), key),
            _ => Write(new Shelf<Dictionary<int, T>>(new() { [1] = (T)value }, After), key),
        };

        public object? Read(byte[] record, byte[] key, bool isChecked)
        {
            try
            {
                return position switch
                {
                    Position.State => As<T>(),
                    Position.Member => As<Shelf<T>>() is (var item, After) ? item : null,
                    Position.ListItem => As<Shelf<List<T>>>() is ([var item], After) ? item : null,
                    _ => As<Shelf<Dictionary<int, T>>>() is ({ Count: 1 } items, After) ? items[1] : null,
                };
            }
            catch (Exception) when (!isChecked)
            {
                return null;
            }

            TState? As<TState>() => isChecked
                ? services.GetRequiredService<StateSerializer<TState>>().Deserialize(new(record), key)
                : services.GetRequiredService<Serializer>().Deserialize<TState>(record[1..]);
        }

        private byte[] Write<TState>(TState state, byte[] key)
        {
            var record = new FieldWriter();
            services.GetRequiredService<StateSerializer<TState>>().Serialize(state, record, key);
            return record.ToArray();
        }
    }
}

using System.Net;
using CsCheck;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.GrainDirectories;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Groups.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.GrainDirectories;

/// <summary>What a replica does with the commands of the grain directory.</summary>
public sealed class DirectoryStateTableTests
{
    private const string Name = "d";

    // Few names, so that they meet.
    private static readonly Gen<SiloAddress> Silo = Gen.OneOf(1, 2).Select(generation => SiloAddress.New(IPAddress.Loopback, 11111, generation));
    private static readonly ActivationId[] Activations = [ActivationId.NewId(), ActivationId.NewId(), ActivationId.NewId()];
    private static readonly Gen<ActivationId> Activation = Gen.Int[0, 2].Select(i => Activations[i]);
    private static readonly Gen<byte[]> Grain = Gen.OneOf("g1", "g2", "g3").Select(key => DirectoryStateTable.Entry(Name, GrainId.Create("t", key)));

    private static readonly Gen<Command> Change = Gen.OneOf(
        Gen.Select(Grain, Silo, Activation, Silo, Gen.Bool, Gen.Bool).Select((grain, silo, activation, previous, replaces, exactly) => ToCommand(
            grain,
            new DirectoryCommand.Register(new(silo, activation, 0), replaces ? new(previous, exactly ? activation : default, 0) : null))),
        Gen.Select(Grain, Activation).Select((grain, activation) => ToCommand(grain, new DirectoryCommand.Unregister(activation))),
        Silo.Select(silo => ToCommand(DirectoryStateTable.Directory(Name), new DirectoryCommand.UnregisterStep(silo, default))));

    [Fact]
    public void The_longest_silo_name_fits_into_the_longest_key()
    {
        var prefix = DirectoryStateTable.Entry(Name, GrainId.Create("t", new string('g', 20_000))).Length - 20_000;
        var longest = new string('g', FieldWriter.MaxKeyBytes - prefix);
        Assert.Throws<ArgumentException>(() => DirectoryStateTable.Entry(Name, GrainId.Create("t", longest + "g")));

        var silo = SiloAddress.New(IPAddress.Parse("ffff:ffff:ffff:ffff:ffff:ffff:255.255.255.255%4294967295"), 65535, int.MaxValue);
        var model = new TableModel(new DirectoryStateTable());
        Assert.Equal(CommandStatus.Ok, model.Run(ToCommand(DirectoryStateTable.Entry(Name, GrainId.Create("t", longest)), new DirectoryCommand.Register(new(silo, Activations[0], 0), null))).Status);
        Assert.All(model.Dump(), record => Assert.InRange(record.Key.Length / 2, 1, 64 << 10));
    }

    [Fact]
    public void The_list_of_activations_on_a_silo_always_matches_the_entries() => Change.Array[0, 30].Sample(changes =>
    {
        var model = new TableModel(new DirectoryStateTable());
        foreach (var change in changes)
            Assert.Equal(CommandStatus.Ok, model.Run(change).Status);

        // An entry names its silo, and the list has the same grain under this silo.
        var directory = DirectoryStateTable.Directory(Name);
        var entries = model.Scan((byte[])[.. directory, 1]).ToList();
        var expected = entries.Select(pair => Convert.ToHexString([.. DirectoryStateTable.OnSilo(directory, DirectoryEntry.Decode(pair.Value.Value).Silo), .. pair.Key.Span[(directory.Length + 1)..]]));
        var listed = model.Dump().Select(record => record.Key).Except(entries.Select(pair => Convert.ToHexString(pair.Key.Span)));
        Assert.Equal(expected.Order(), listed.Order());
    });

    [Fact]
    public void A_joint_removal_does_what_its_single_ones_do() =>
        Gen.Select(Change.Array[0, 30], Gen.Select(Gen.OneOf("g1", "g2", "g3"), Activation).Array[0, 5]).Sample((changes, named) =>
        {
            var single = After(changes);
            List<EntryRemoval> removals = [];
            foreach (var (key, activation) in named)
            {
                var grain = GrainId.Create("t", key);
                single.Run(ToCommand(DirectoryStateTable.Entry(Name, grain), new DirectoryCommand.Unregister(activation)));
                removals.Add(EntryRemoval.Of(grain, activation));
            }

            var joint = ToCommand(DirectoryStateTable.Directory(Name), new DirectoryCommand.UnregisterMany(removals));
            Assert.Equal(single.Dump(), After([.. changes, joint]).Dump());
        });

    [Fact]
    public void A_step_removes_the_entries_of_its_silo_and_no_others() =>
        Gen.Select(Change.Array[0, 30], Silo).Sample((changes, silo) =>
        {
            var single = After(changes);
            foreach (var key in (string[])["g1", "g2", "g3"])
            {
                var entry = DirectoryStateTable.Entry(Name, GrainId.Create("t", key));
                if (single.TryGet(entry, out var record) && DirectoryEntry.Decode(record.Value) is var found && found.Silo.Equals(silo))
                    single.Run(ToCommand(entry, new DirectoryCommand.Unregister(found.Activation)));
            }

            var step = ToCommand(DirectoryStateTable.Directory(Name), new DirectoryCommand.UnregisterStep(silo, default));
            Assert.Equal(single.Dump(), After([.. changes, step]).Dump());
        });

    private static TableModel After(Command[] changes)
    {
        var model = new TableModel(new DirectoryStateTable());
        foreach (var change in changes)
            model.Run(change);
        return model;
    }

    private static Command ToCommand(byte[] key, DirectoryCommand change) => new(DirectoryStateTable.TableName, key, change.Encode());
}

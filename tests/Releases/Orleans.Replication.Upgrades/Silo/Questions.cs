using System.Globalization;
using System.Security.Cryptography;
using Microsoft.Extensions.DependencyInjection;
using Orleans;
using Orleans.Replication;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace UpgradeSilo;

/// <summary>Answers the lines that the test writes to the standard input: <c>number verb key sequence</c>, many at a time.</summary>
internal sealed class Questions(IServiceProvider services)
{
    private readonly IGrainFactory _grains = services.GetRequiredService<IGrainFactory>();
    private readonly RaftGroup _group = services.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default);

    /// <summary>Answers one line. Does not throw.</summary>
    public async Task AnswerAsync(string line)
    {
        var words = line.Split(' ');
        try
        {
            Console.WriteLine($"{words[0]} {await DecideAsync(words[1], words.ElementAtOrDefault(2) ?? "", words.ElementAtOrDefault(3) ?? "0")}");
        }
        catch (Exception error)
        {
            Console.WriteLine($"{words[0]} !{error.GetType().Name} {error.Message.ReplaceLineEndings(" ")}");
        }
    }

    private async Task<string> DecideAsync(string verb, string key, string sequence) => verb switch
    {
        "add" => Text(await _grains.GetGrain<ICounterGrain>(key).Add(int.Parse(sequence, CultureInfo.InvariantCulture))),
        "read" => Describe(await _grains.GetGrain<ICounterGrain>(key).Read()),
        "charge-by-class" => await Wallet.OpenAndChargeAsync(WalletOf(key), use: sequence, byMethod: false),
        "charge-by-method" => await Wallet.OpenAndChargeAsync(WalletOf(key), use: sequence, byMethod: true),
        "win" => await WinAsync(key, int.Parse(sequence, CultureInfo.InvariantCulture)),
        "player" => await _grains.GetGrain<IPlayerGrain>(key).Read(),
        "history" => await OrderStep.WriteOrReadAsync(services.GetRequiredService<IReplicationGroup>()),
        "lead" => await LeadAsync(),
        "status" => Describe(_group.GetStatus()),
        "dump" => await DumpAsync(key.Length > 0 ? key : "states"),
#if VERSION_2
        "note" => Text(await _grains.GetGrain<ICounterGrain>(key).Note("noted")),
#endif
        _ => throw new NotSupportedException(verb),
    };

    private IReplicatedState<Wallet> WalletOf(string key) =>
        services.GetRequiredService<IReplicationGroup>().GetState(
            new StateReference<Wallet>(GrainId.Create("wallet", key), "wallet"));

    private async Task<string> WinAsync(string player, int game)
    {
        await _grains.GetGrain<IPlayerGrain>(player).Win(game);
        return "done";
    }

    /// <summary>Returns the term if this silo leads. Otherwise it asks for the leadership.</summary>
    private async Task<string> LeadAsync()
    {
        if (_group.GetStatus() is { Role: RaftRole.Leader } status)
            return Text(status.Term);
        await _group.TransferLeadershipAsync(_group.LocalId);
        return "asked";
    }

    private static string Describe(RaftGroupStatus status) => status.Fault ?? status.Quarantine ?? status.Divergence ?? "healthy";

    private static string Describe(Counter counter) =>
        $"{Text(counter.Total)} {string.Join(',', counter.Steps.Select(step => $"{Text(step.Sequence)}:{Text(step.Index)}"))}";

    /// <summary>A hash of all that this replica has in a table, versions included.</summary>
    private async Task<string> DumpAsync(string table)
    {
        await _group.ReadBarrierAsync();
        using var all = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        using var states = _group.OpenSnapshot(table);
        var count = 0;
        foreach (var (key, record) in states.Scan(default))
        {
            all.AppendData(key.Span);
            all.AppendData(BitConverter.GetBytes(record.Version));
            all.AppendData(record.Value.Span);
            count++;
        }

        return $"{Text(count)} {Convert.ToHexString(all.GetHashAndReset())}";
    }

    private static string Text(long number) => number.ToString(CultureInfo.InvariantCulture);
}

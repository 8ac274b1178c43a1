using System.Text.Json.Nodes;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Runtime.Placement;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>One ordinary grain with any number of concurrent callers. Checks that their calls are linearizable.</summary>
/// <remarks>
/// Each answer is the grain's whole list. The calls are linearizable if all answers are prefixes of one list, and none
/// is shorter than an answer from before its call. A failed call stays open: its number may appear at any later time.
/// The methods that begin with "Try" return the error of their call, or null.
/// </remarks>
/// <param name="isHeir">True for an <see cref="HeirGrain"/>, false for an <see cref="OrdinaryGrain"/>.</param>
internal sealed class OrdinaryHistory(Deployment deployment, string key, bool isHeir)
{
    public const string Linearizable = "SAFETY 16: the calls of an ordinary grain are linearizable";

    public static readonly Type[] Classes = [typeof(OrdinaryGrain), typeof(HeirGrain)];

    private readonly Simulation _sim = deployment.Sim;
    private int[] _longest = [];
    private int _lastNumber;

    public GrainId Id { get; } = GrainId.Create(isHeir ? "heir" : "ordinary", key);

    /// <summary>Appends a number or reads, and checks the answer.</summary>
    /// <param name="on">The silo that calls, and that gets the grain if it is not active. Null for any.</param>
    public Task<Exception?> TryCheckAsync(bool writes, Node? on = null) => TryCallAsync(on, async grain =>
    {
        var before = _longest.Length;
        var answer = await (writes ? grain.Add(++_lastNumber) : grain.Read());
        Check(answer, minLength: writes ? before + 1 : before);
        _sim.Count("checked calls of ordinary grains");
    });

    public Task<Exception?> TryDeactivateAsync(Node? on = null) => TryCallAsync(on, async grain =>
    {
        await grain.Leave();
        _sim.Count("deactivations of ordinary grains");
    });

    public async Task<Exception?> TryMigrateAsync(Node target)
    {
        var address = await Task.WhenAny(DirectoryCluster.AddressOfAsync(target));
        return address.Exception ?? await TryCallAsync(on: null, async grain =>
        {
            await grain.Migrate(await address);
            _sim.Count("migrations of ordinary grains");
        });
    }

    /// <summary>Appends a number with <c>state get</c> and <c>state put</c>. Either command may fail.</summary>
    public async Task AppendByToolAsync(Terminal terminal)
    {
        var before = _longest.Length;
        var got = await terminal.RunAsync($"state get {Id}");
        if (!got.IsDone)
            return;
        var line = JsonNode.Parse(got.Output.TrimEnd().Split('\n')[^1])!;
        var list = line["value"]![nameof(Numbers.All)]!;
        var numbers = list as JsonArray ?? list["$values"]!.AsArray();
        numbers.Add(++_lastNumber);
        var file = terminal.NewFile();
        await File.WriteAllTextAsync(file, line.ToJsonString());

        // The write stays open if the tool warns that an activation may still have the former value.
        var put = await terminal.RunAsync($"state put {file}");
        if (!put.IsDone || put.Says("If the grain is active"))
            return;
        Check([.. numbers.GetValues<int>()], minLength: before + 1);
        _sim.Count("checked writes of the tool");
    }

    private void Check(int[] answer, int minLength)
    {
        var isOneList = answer.Zip(_longest).All(pair => pair.First == pair.Second);
        if (answer.Length < minLength || !isOneList || answer.Distinct().Count() != answer.Length)
            _sim.Fail(Linearizable, $"Grain {Id} answers [{string.Join(' ', answer)}] after [{string.Join(' ', _longest)}].");
        if (answer.Length > _longest.Length)
            _longest = answer;
    }

    private Task<Exception?> TryCallAsync(Node? on, Func<IListGrain, Task> call) => deployment.TryCallAsync(
        async services =>
        {
            if (on is not null)
                RequestContext.Set(IPlacementDirector.PlacementHintKey, services.GetRequiredService<ILocalSiloDetails>().SiloAddress);
            var factory = services.GetRequiredService<IGrainFactory>();
            await call(isHeir ? factory.GetGrain<IHeir>(key) : factory.GetGrain<IOrdinary>(key));
        },
        on);
}

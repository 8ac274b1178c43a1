using System.Text.Json.Nodes;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Silos with <see cref="Senders"/>, and the steps that their scenarios and their world share.</summary>
internal sealed class SenderCluster(ApplicationWorld world)
{
    public const string Delivered = "after healing, no state is due, and each committed message has arrived";

    private readonly Simulation _sim = world.Sim;
    private int _letters;
    private int _turns;

    public ApplicationWorld World => world;

    public Deployment Deployment => world.Deployment;

    public IReadOnlyList<Node> Silos => world.Deployment.Silos;

    public Terminal Terminal => world.Terminal;

    public Mailbox Mailbox => world.Settings.Mailbox!;

    /// <summary>The letters whose commit was acknowledged, and that no operator has undone.</summary>
    public HashSet<int> Committed { get; } = [];

    /// <summary>Starts three silos with quick links and disks.</summary>
    public static async Task<SenderCluster> StartAsync(Simulation sim, SenderRules rules, Func<Settings, Settings>? change = null)
    {
        sim.Warnings = [];
        var settings = Settings.Default(sim) with { Mailbox = new(), SenderRules = rules, StreamPlace = ReplicationGroups.Default };
        var it = new SenderCluster(new(sim, change?.Invoke(settings) ?? settings, []));
        await it.World.StartAsync();
        sim.Network.RoundTrip = Ms(1);
        foreach (var machine in sim.Machines)
            machine.Disk.FlushTime = Ms(1);
        return it;
    }

    public Task RollOutAsync(SenderRules rules, params Node[] only) =>
        Deployment.RollOutAsync(world.Settings with { SenderRules = rules }, only.Length > 0 ? only : Silos);

    /// <summary>Tries once to commit a letter, and returns its id.</summary>
    /// <param name="refusal">What the grain does until the letter is taken from <see cref="Mailbox.Refused"/>.</param>
    public async Task<int> PostAsync(GrainId grain, TimeSpan? delay = null, Misbehaviour? refusal = null)
    {
        var id = ++_letters;
        if (refusal is { } misbehaviour)
            Mailbox.Refused[id] = misbehaviour;
        if (await Deployment.TryCallAsync(services => Senders.In(services, grain).Post(new(id, DateTimeOffset.UtcNow + delay))) is null)
            Committed.Add(id);
        return id;
    }

    /// <returns>Null if the grain has the address now.</returns>
    public Task<Exception?> TryClaimAsync(GrainId grain, string? address)
    {
        var turn = ++_turns;
        return Deployment.TryCallAsync(services => Senders.In(services, grain).Claim(address, turn));
    }

    /// <summary>Returns what <c>status</c> shows for each trigger; null for "unknown".</summary>
    public async Task<Dictionary<string, JsonNode>> ReadTriggersAsync()
    {
        var reply = await Terminal.RequireAsync("status --json");
        return JsonNode.Parse(reply.Output)!["triggers"]!.AsArray().ToDictionary(trigger => (string)trigger!["name"]!, trigger => trigger!);
    }

    /// <summary>Waits until <c>status</c> shows that no state waits. That must prove that all letters have arrived.</summary>
    public async Task RequireDeliveredAsync()
    {
        var problem = await Patience.RetryAsync(_sim, async () =>
        {
            var triggers = (await ReadTriggersAsync()).Values;
            var open = triggers.FirstOrDefault(trigger => (long?)trigger["due"] != 0 || (bool?)trigger["hasLater"] != false);
            return triggers.Count == 0 ? "No trigger is shown." : open?.ToJsonString();
        });
        var missing = Committed.Except(Mailbox.Received).ToList();
        if (problem is not null || missing.Count > 0)
            world.Findings.Report(new(Delivered, "the triggers", $"{problem} Missing letters: {string.Join(' ', missing)}"));
    }

    public async Task<string> FindAlarmAsync() => string.Concat(await Task.WhenAll(Silos.Select(silo => silo.FindAlarmAsync("rules"))));

    /// <summary>Requires that a text appears soon.</summary>
    public async Task RequireAsync(Func<Task<string>> read, string expected)
    {
        var last = await Patience.RetryAsync(
            _sim, async () => await read() is var text && text.Contains(expected, StringComparison.Ordinal) ? null : text);
        _sim.Require(last is null, $"'{expected}' is not in: {last}");
    }

    public Task RequireOutputAsync(string command, string expected) => RequireAsync(async () => $"{await Terminal.RunAsync(command)}", expected);
}

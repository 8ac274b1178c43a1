using Orleans.Serialization.Configuration;

namespace Behaviours.Areas;

/// <summary>Right programs that look like mistakes.</summary>
public static class RightEdits
{
    [GenerateSerializer, Flags]
    public enum Rights { None = 0, Read = 1, Write = 2, All = Read | Write }

    [GenerateSerializer, Flags]
    public enum MoreRights { None = 0, Read = 1, Write = 2, Delete = 4, All = Read | Write | Delete }

    [Behaviour]
    public static async Task FilledMember(Facts facts, Cluster cluster)
    {
        await cluster.Group.State<InCents>(facts).WriteAsync(new() { Cents = 1250 });
        await cluster.Group.State<WithFallback>(facts).ApplyAsync(new Fill());
        facts.Note("the balance two builds later", (await cluster.Group.State<InEuros>(facts).ReadAsync()).Balance);
    }

    [Behaviour]
    public static Task MissingState(Facts facts, IReplicationGroup group) =>
        facts.Try("an operation declines", () => group.State<string>(facts).ApplyAsync(new Decline()).AsTask());

    [Behaviour]
    public static async Task EditedHierarchy(Facts facts, Cluster cluster)
    {
        await cluster.Group.State<Cancelled>(facts, "step").WriteAsync(new() { TraceId = "a" });
        await facts.Try("one member went, and another came", () => cluster.Group.State<Explained>(facts, "step").ReadAsync().AsTask());
    }

    [Behaviour]
    public static async Task NewFlag(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync(silo => UseAsRights<MoreRights>(silo.Services));
        await cluster.ConnectAsync(UseAsRights<Rights>);
        var rights = cluster.Client.GetRequiredService<IReplicationGroup>().State<int>(facts);
        await facts.Try("a call of the former build", () => rights.ApplyAsync(new Grant<Rights>(Rights.Write)).AsTask());

        static void UseAsRights<T>(IServiceCollection services) =>
            services.PostConfigure<TypeManifestOptions>(types => types.WellKnownTypeAliases["Rights"] = typeof(T));
    }

    [GenerateSerializer]
    public sealed class InCents
    {
        [Id(0)] public long Cents { get; set; }
    }

    [GenerateSerializer]
    public sealed class WithFallback
    {
        [NonSerialized]
        private decimal? _balance;

        [Id(0)] public long Cents { get; set; }

        [Id(1)] public decimal Balance { get => _balance ?? Cents / 100m; set => _balance = value; }
    }

    [GenerateSerializer]
    public sealed class InEuros
    {
        [Id(1)] public decimal Balance { get; set; }
    }

    [GenerateSerializer]
    public abstract class Traced
    {
        [Id(0)] public string? TraceId { get; set; }
    }

    [GenerateSerializer]
    public abstract class Untraced;

    [GenerateSerializer]
    public sealed class Cancelled : Traced;

    [GenerateSerializer]
    public sealed class Explained : Untraced
    {
        [Id(0)] public string? Reason { get; set; }
    }

    [GenerateSerializer]
    public sealed record Fill : IReplicatedOperation<WithFallback, decimal>
    {
        public OperationResult<WithFallback, decimal> Apply(WithFallback state, in OperationContext context) =>
            (state, state.Balance = state.Cents / 100m);
    }

    [GenerateSerializer]
    public sealed record Decline : IReplicatedOperation<string, bool>
    {
        public OperationResult<string, bool> Apply(string state, in OperationContext context) => (state, false);
    }

    [GenerateSerializer]
    public sealed record Grant<T>(T Granted) : IReplicatedOperation<int, string>
    {
        public OperationResult<int, string> Apply(int state, in OperationContext context) => (state + 1, $"{Granted}");
    }
}

namespace Orleans.Replication.Tests.Providers.States.Builds;

/// <summary>
/// Versions of one class hierarchy that differ only by what Orleans' versioning rules allow: members are added, removed
/// and renamed at any level, numbers change their width, and an enum gets further values. No id is used for two things.
/// </summary>
internal static class AccountVersions
{
    public static readonly Type[] All =
    [
        typeof(OnlyInherited), typeof(OnlyOwn), typeof(InCents), typeof(Wider), typeof(Narrower), typeof(Computed),
        typeof(InEuros), typeof(Initialized), typeof(Repriced), typeof(WithRights), typeof(WithMoreRights), typeof(Shadowing),
    ];

    [GenerateSerializer, Flags]
    public enum Rights { None = 0, Read = 1, Write = 2, Usual = Read, All = Read | Write }

    [GenerateSerializer, Flags]
    public enum MoreRights { None = 0, Read = 1, Write = 2, Delete = 4, Usual = Write, All = Read | Write | Delete }

    [GenerateSerializer]
    public abstract class Bare;

    [GenerateSerializer]
    public abstract class Traced
    {
        [Id(0)] public string? Trace { get; set; }
    }

    [GenerateSerializer]
    public abstract class Audited
    {
        [Id(0)] public string? TraceId { get; set; }

        [Id(1)] public int Revision { get; set; } = 1;
    }

    [GenerateSerializer]
    public sealed class OnlyInherited : Traced;

    [GenerateSerializer]
    public sealed class OnlyOwn : Bare
    {
        [Id(0)] public string? Owner { get; set; }
    }

    [GenerateSerializer]
    public sealed class InCents : Traced
    {
        [Id(1)] public int Cents { get; set; }

        [Id(2)] public double Rate { get; set; }
    }

    [GenerateSerializer]
    public sealed class Wider : Audited
    {
        [Id(1)] public long Cents { get; set; }

        [Id(2)] public decimal Rate { get; set; }

        [Id(3)] public ulong Visits { get; set; }
    }

    [GenerateSerializer]
    public sealed class Narrower : Bare
    {
        [Id(1)] public short Cents { get; set; }

        [Id(2)] public float Rate { get; set; }

        [Id(3)] public ushort Visits { get; set; }
    }

    [GenerateSerializer]
    public sealed class Computed : Traced
    {
        [NonSerialized]
        private decimal? _balance;

        [Id(1)] public int Cents { get; set; }

        [Id(4)] public decimal Balance { get => _balance ?? Cents / 100m; set => _balance = value; }

        public bool IsEmpty => Balance == 0;
    }

    [GenerateSerializer]
    public sealed class InEuros : Bare
    {
        [Id(4)] public decimal Balance { get; set; }
    }

    [GenerateSerializer]
    public sealed class Initialized : Audited
    {
        [Id(0)] public string? Holder { get; set; } = "nobody";

        [Id(4)] public decimal Balance { get; set; } = 10;

        [Id(5)] public int Fee { get; set; } = 3;
    }

    [GenerateSerializer]
    public sealed class Repriced : Bare
    {
        [Id(5)] public int OldFee { get; set; }

        [Id(6)] public int Fee { get; set; }
    }

    [GenerateSerializer]
    public sealed class WithRights : Bare
    {
        [Id(7)] public Rights Part { get; set; }
    }

    [GenerateSerializer]
    public sealed class WithMoreRights : Traced
    {
        [Id(7)] public MoreRights Part { get; set; } = MoreRights.Usual;
    }

    [GenerateSerializer]
    public sealed class Shadowing : Audited
    {
        [Id(8)] public new int Revision { get; set; }
    }
}

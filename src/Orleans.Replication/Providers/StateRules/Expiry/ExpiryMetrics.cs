using System.Diagnostics.Metrics;
using Orleans.Replication.Data;

namespace Orleans.Replication.Providers.StateRules.Expiry;

/// <summary>The metrics of the rules that this silo declares.</summary>
internal sealed class ExpiryMetrics : IDisposable
{
    private readonly Meter _meter;
    private readonly Counter<long> _deleted;

    public ExpiryMetrics(DeclaredRules own)
    {
        _meter = new(new MeterOptions("Orleans.Replication") { Scope = this });
        _deleted = _meter.CreateCounter<long>(
            "orleans.replication.expiry.deleted", "{state}", "The states that this silo has deleted as expired.");
        _meter.CreateObservableGauge(
            "orleans.replication.expiry.period",
            () => own.Expiries.Select(rule => new Measurement<double>(rule.Period.TotalSeconds, TagsOf(rule.State.Source))),
            "s",
            "The period that this silo declares for a state.");
    }

    public void Count(StateSource source, int deleted) => _deleted.Add(deleted, TagsOf(source));

    public void Dispose() => _meter.Dispose();

    private static KeyValuePair<string, object?>[] TagsOf(StateSource source) =>
        [new("grain_type", source.GrainType.ToString()), new("state", source.StateName)];
}

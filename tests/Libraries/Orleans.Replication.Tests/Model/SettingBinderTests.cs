using System.Globalization;
using System.Text;
using Microsoft.Extensions.Configuration;
using Orleans.Configuration;
using Orleans.Replication.Model;

namespace Orleans.Replication.Tests.Model;

/// <summary>The forms that <see cref="EveryOptionTests"/> does not draw.</summary>
public sealed class SettingBinderTests
{
    [Theory]
    [InlineData("ProposalTimeout", "1m30s", "00:01:30")]
    [InlineData("ProposalTimeout", "00:00:01,5", "00:00:01.5000000")]
    [InlineData("ProposalTimeout", "00:00:01.500", "00:00:01.5000000")]
    [InlineData("SnapshotInterval", "0", "00:00:00")]
    [InlineData("SnapshotInterval", "01:30", "01:30:00")]
    [InlineData("SnapshotInterval", "24:00:00", "1.00:00:00")]
    [InlineData("SnapshotInterval", "2.03:00:00", "2.03:00:00")]
    [InlineData("UpgradeHoldTime", "Infinite", "-00:00:00.0010000")]
    [InlineData("UpgradeHoldTime", "-00:00:00.001", "-00:00:00.0010000")]
    [InlineData("SnapshotBytes", "6.7108864e+07", "67108864")]
    [InlineData("SnapshotBytes", "1,5 GB", "1610612736")]
    [InlineData("SnapshotBytes", "1.048.576", "1048576")]
    [InlineData("SnapshotBytesPerSecond", "10MB/s", "10485760")]
    [InlineData("MaxClockDrift", "0,125", "0.125")]
    [InlineData("OnDamage", "1", "Refuse")]
    [InlineData("Discovery", "[\"a:1\", \"[::1]:2\"]", "a:1 [::1]:2")]
    [InlineData("Discovery", "a:1,,b:2,", "a:1 b:2")]
    [InlineData("Groups", "\"a\",\"b\",", "a b")]
    public void A_value_is_used_as_meant(string name, string text, string expected)
    {
        var value = typeof(RaftReplicationOptions).GetProperty(name)!.GetValue(Bind([(name, text)]));

        Assert.Equal(expected, value is IList<string> list ? string.Join(' ', list) : Convert.ToString(value, CultureInfo.InvariantCulture));
    }

    [Theory]
    [InlineData("ProposalTimeout", "5", "5s")]
    [InlineData("ProposalTimeout", "00:05", "minutes and seconds")]
    [InlineData("ProposalTimeout", "1,500s", "decimal comma")]
    [InlineData("UpgradeHoldTime", "1M", "minutes or months")]
    [InlineData("ProposalTimeout", "3 months", "500ms")]
    [InlineData("ProposalTimeout", "9999999999999999d", "too long")]
    [InlineData("SnapshotEntries", "100.000", "decimal point")]
    [InlineData("SnapshotEntries", "2,5", "whole number")]
    [InlineData("MaxCommandBytes", "8GB", "too large")]
    [InlineData("SnapshotBytes", "9999999999999999TB", "too large")]
    [InlineData("SnapshotBytesPerSecond", "100Mb", "bits")]
    [InlineData("MinFreeDiskBytes", "5%", "64MB")]
    [InlineData("MaxClockDrift", "NaN", "0.2")]
    [InlineData("OnDamage", "Quarantine,Refuse", "Quarantine or Refuse")]
    [InlineData("OnDamage", "7", "Quarantine or Refuse")]
    [InlineData("AutoAdmit", "maybe", "true or false")]
    [InlineData("Voters", "", "the default, 3")]
    [InlineData("Peers", "a,,", "is empty")]
    [InlineData("Limits", "5", "Limits:MaxConnections")]
    [InlineData("Shards", "orders", "Shards:NAME:Count")]
    [InlineData("Shards:orders", "16", "Shards:orders:Count")]
    public void An_unclear_value_is_refused_with_the_right_form(string name, string text, string form) =>
        Assert.Contains(form, Assert.Throws<ReplicationConfigurationException>(() => Bind([(name, text)])).Message, StringComparison.Ordinal);

    [Fact]
    public void Of_a_text_and_items_the_later_source_wins()
    {
        (string, string)[] text = [("Peers", "a,b")], items = [("Peers:0", "c")];

        Assert.Equal(["c"], Bind(text, items).Peers);
        Assert.Equal(["a", "b"], Bind(items, text).Peers);
        Assert.Equal(["c"], Bind(items, [("Peers", "")]).Peers);
    }

    [Fact]
    public void Null_in_JSON_is_accepted_only_where_it_has_one_meaning()
    {
        var options = BindJson("""{ "Peers": [], "Groups": null, "Limits": {}, "Shards": {}, "MinFreeDiskBytes": null, "AdminToken": null }""");

        Assert.Equal((0, 256, null, null), (options.Peers.Count, options.Limits.MaxConnections, options.MinFreeDiskBytes, options.AdminToken));
        Assert.Throws<ReplicationConfigurationException>(() => BindJson("""{ "DivergenceCheckInterval": null }"""));
        Assert.Throws<ReplicationConfigurationException>(() => BindJson("""{ "Peers": ["a", null] }"""));
    }

    [Fact]
    public void Discovery_sets_only_the_options_that_nobody_has_set()
    {
        (string, string)[] discovery = [("Discovery", "a:1"), ("Voters", "5")];

        Assert.Equal((true, true, 5), Apply(Bind(discovery)));
        Assert.Equal((true, false, 5), Apply(Bind([.. discovery, ("ReplaceDeadVoters", "false"), ("Limits:MaxConnections", "9")])));
        Assert.Equal((false, true, 3), Apply(new() { AutoAdmit = false, MaxVoters = 3, Discovery = ["a:1"], Voters = 1 }));

        // The binder of .NET assigns every option, also without a setting.
        var rebound = Bind([.. discovery, ("AutoAdmit", "false")]);
        new ConfigurationBuilder().AddInMemoryCollection([new("ReadTimeout", "00:00:01")]).Build().Bind(rebound);
        Assert.Equal((false, true, 5), Apply(rebound));

        static (bool, bool, int) Apply(RaftReplicationOptions options)
        {
            options.ApplyDiscoveryDefaults();
            return (options.AutoAdmit, options.ReplaceDeadVoters, options.MaxVoters);
        }
    }

    private static RaftReplicationOptions Bind(params (string Name, string Text)[][] sources)
    {
        var builder = new ConfigurationBuilder();
        foreach (var source in sources)
            builder.AddInMemoryCollection(source.Select(one => KeyValuePair.Create($"Orleans:Replication:{one.Name}", (string?)one.Text)));
        return Bind(builder);
    }

    private static RaftReplicationOptions BindJson(string json) => Bind(new ConfigurationBuilder().AddJsonStream(
        new MemoryStream(Encoding.UTF8.GetBytes($$"""{ "Orleans": { "Replication": {{json}} } }"""))));

    private static RaftReplicationOptions Bind(IConfigurationBuilder builder)
    {
        var options = new RaftReplicationOptions();
        builder.Build().BindReplication(options);
        return options;
    }
}

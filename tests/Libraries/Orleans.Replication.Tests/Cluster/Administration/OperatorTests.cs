using Google.Protobuf;
using Google.Protobuf.Reflection;
using Microsoft.Extensions.Configuration;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Hosting;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;

namespace Orleans.Replication.Tests.Cluster.Administration;

/// <summary>The role of each request, and the settings of operators. The simulator runs the commands.</summary>
public sealed class OperatorTests
{
    private const string Token = "a token that is long enough";
    private const string Peer = "12D3KooWD3eckifWpRn9wQpMG9R9hX3sD158z7EqHWmweQAJU5SA";

    /// <summary>Lists each kind of request, empty and with each of its fields set.</summary>
    private static IEnumerable<(string Kind, AdminRequest Request)> Requests =>
        from kind in AdminRequest.Descriptor.Oneofs.Single().Fields
        let hasKinds = kind.Name is "data" or "rules"
        from inner in kind.MessageType.Fields.InDeclarationOrder().Where(one => !hasKinds || one.ContainingOneof is not null)
            .Prepend(null)
        where kind.Name != "data" || inner is not null
        select (kind.Name + (inner is null ? "" : hasKinds ? $".{inner.Name}" : "+"), Create(kind, inner));

    [Fact]
    public void Each_kind_of_request_has_a_description_and_its_role()
    {
        var acts = Requests.Select(one => (one.Kind, Act: AdminAct.Of(one.Request, "default"))).ToList();

        Assert.DoesNotContain(acts, one => one.Act == AdminAct.Unknown);
        Assert.Equal(
            "can_stop can_stop+ catalog data.usage folders incarnations led_shards move move+ overview overview+ rules "
                + "settings shards status status+ stores streams",
            KindsOf(OperatorRole.Monitor));
        Assert.Equal("backup backup+ data.changes data.decode data.read data.rows data.tables rules.query", KindsOf(OperatorRole.Reader));
        Assert.All(
            Enum.GetValues<MoveAction>().Except([MoveAction.Show]),
            action => Assert.Equal(OperatorRole.Administrator, AdminAct.Of(new() { Move = new() { Action = action } }, "").Role));

        string KindsOf(OperatorRole role) =>
            string.Join(' ', acts.Where(one => one.Act.Role == role).Select(one => one.Kind).Distinct().Order(StringComparer.Ordinal));
    }

    [Fact]
    public void A_request_of_a_later_release_needs_an_administrator()
    {
        byte[] unknownField = [0xF8, 0x7F, 1];
        AdminRequest[] requests =
        [
            AdminRequest.Parser.ParseFrom(unknownField), new() { Data = DataRequest.Parser.ParseFrom(unknownField) },
            new() { Rules = RulesRequest.Parser.ParseFrom(unknownField) },
            new() { Settings = SettingsRequest.Parser.ParseFrom(unknownField) },
        ];

        Assert.All(requests, request => Assert.Equal(OperatorRole.Administrator, AdminAct.Of(request, "").Role));
    }

    [Theory]
    [InlineData("has no Role", $"a:Token={Token}")]
    [InlineData("has 5 characters", "a:Role=Reader", "a:Token=short")]
    [InlineData("a Token and a PeerId", "a:Role=Reader", $"a:Token={Token}", $"a:PeerId={Peer}")]
    [InlineData("PeerId that is not one", "a:Role=Reader", "a:PeerId=ann")]
    [InlineData("same token as Operators:a", "a:Role=Reader", $"a:Token={Token}", "b:Role=monitor", $"b:Token={Token}")]
    [InlineData("same token as AdminToken", "a:Role=Reader", $"a:Token={Token}!")]
    [InlineData("same peer id as Administrators", "a:Role=Reader", $"a:PeerId={Peer}")]
    [InlineData("nearest known name is 'Role'", "a:Roles=Reader")]
    [InlineData("Administrator", "a:Role=Writer")]
    public void A_wrong_entry_is_refused_without_its_token(string reason, params string[] settings)
    {
        var error = Assert.Throws<ReplicationConfigurationException>(() => OperatorsValidator.Validate(Bind(settings)));

        Assert.Contains(reason, error.Message, StringComparison.Ordinal);
        Assert.DoesNotContain(Token, error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void An_entry_may_wait_for_its_token_and_never_prints_it()
    {
        var options = Bind("job:Role=Monitor", "job:Token=", "ann:Role=Reader", $"ann:Token={Token}");

        OperatorsValidator.Validate(options);

        Assert.Equal(["Reader, by a token", "Monitor, by nothing"], options.Operators.Values.Select(entry => $"{entry}"));
    }

    [Theory]
    [InlineData("${SUPPORT_READER_TOKEN}")]
    [InlineData("${TOKEN}")]
    [InlineData("\"$SUPPORT_READER_TOKEN\"\r\n")]
    [InlineData("%SUPPORT_READER_TOKEN%")]
    [InlineData("$(openssl rand -hex 32)")]
    [InlineData("{{ .Values.support.token }}")]
    [InlineData("<the token of the support>")]
    [InlineData("prod-${support_reader_token}")]
    [InlineData("shop-production-support-${TOKEN}")]
    public void A_placeholder_is_no_token_and_stops_no_start(string text)
    {
        var options = Bind("a:Role=Reader", $"a:Token={text}", "b:Role=Monitor", $"b:Token={text}");
        var proof = RpcToken.Prove(text, "tool", "silo");

        OperatorsValidator.Validate(options);

        Assert.False(options.OperatorTokens().IsProof(proof, "tool", "silo"));
        Assert.False(options.TokensOfCallers().IsProof(proof, "tool", "silo"));
    }

    private static RaftReplicationOptions Bind(params string[] settings)
    {
        var options = new RaftReplicationOptions { AdminToken = $"{Token}!", Administrators = { PeerId.Parse(Peer).ToString() } };
        new ConfigurationBuilder().AddCommandLine([.. settings.Select(one => $"Orleans:Replication:Operators:{one}")]).Build()
            .BindReplication(options);
        return options;
    }

    private static AdminRequest Create(FieldDescriptor kind, FieldDescriptor? inner)
    {
        var (request, body) = (new AdminRequest(), kind.MessageType.Parser.ParseFrom(ByteString.Empty));
        kind.Accessor.SetValue(request, body);
        if (inner is { IsRepeated: true })
            ((System.Collections.IList)inner.Accessor.GetValue(body)).Add("a");
        else
            inner?.Accessor.SetValue(body, ValueOf(inner, inner.Accessor.GetValue(body)));
        return request;
    }

    private static object ValueOf(FieldDescriptor field, object? empty) => field.FieldType switch
    {
        FieldType.Message => field.MessageType.Parser.ParseFrom(ByteString.Empty),
        FieldType.Enum => Enum.ToObject(empty!.GetType(), 1),
        _ => Convert.ChangeType(1, empty!.GetType(), System.Globalization.CultureInfo.InvariantCulture),
    };
}

using System.Text.Json;
using Google.Protobuf;
using Microsoft.Extensions.Hosting;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups;
using Orleans.Replication.Model;
using Orleans.Replication.Providers.StateRules.Expiry;
using Orleans.Replication.Providers.StateRules.Indexes;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Providers.StateRules;

/// <summary>Answers <c>orleans-replication indexes</c> and <c>expiry</c>.</summary>
internal sealed class RuleAdministration(
    IReplicationHost host, DataRoutes routes, StatePlaces places, StateIndexes indexes, RuleSurvey survey, DeclaredRules own,
    [SiloClock] TimeProvider time, IHostApplicationLifetime? application = null)
    : IRuleAdministration
{
    private static readonly JsonSerializerOptions KeyFormat = new()
    {
        NumberHandling = System.Text.Json.Serialization.JsonNumberHandling.AllowNamedFloatingPointLiterals,
        Encoder = System.Text.Encodings.Web.JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
    };

    private readonly IndexSizes _sizes = new(indexes.MeasureAsync, time, application?.ApplicationStopping ?? CancellationToken.None);

    /// <summary>Formats a result of <see cref="KeyCodec.Show(ReadOnlySpan{char}, ReadOnlySpan{byte})"/> for the tool.</summary>
    public static string ToJson(object? key) => JsonSerializer.Serialize(key, KeyFormat);

    public async Task<RulesReply> AnswerAsync(RulesRequest request, CancellationToken cancellationToken)
    {
        if (request.KindCase == RulesRequest.KindOneofCase.None)
            return await survey.DescribeAsync(cancellationToken).ConfigureAwait(false);
        var main = host.GetGroup(ReplicationGroups.Default);
        await main.ReadBarrierAsync(cancellationToken).ConfigureAwait(false);
        if (request.Query is { } query)
            return await QueryAsync(await FindAsync(main, query.Index, cancellationToken).ConfigureAwait(false),
                query, cancellationToken).ConfigureAwait(false);
        if (request.Confirm is { } confirm)
            return await ConfirmAsync(main, confirm, cancellationToken).ConfigureAwait(false);
        await RebuildAsync(await FindAsync(main, request.Rebuild, cancellationToken).ConfigureAwait(false), cancellationToken)
            .ConfigureAwait(false);
        return new();
    }

    public Task AddSizesAsync(IReadOnlyList<IndexStatus> described, CancellationToken cancellationToken) =>
        _sizes.AddToAsync(described, cancellationToken);

    /// <param name="types">The type of each part of the keys; empty if this silo does not declare the index.</param>
    private static (byte[]? First, byte[]? End) RangeOf(string codec, IEnumerable<Type> types, IndexQueryRequest request)
    {
        var range = ItemRange<byte>.Of(request.HasPrefix ? Parse([request.Prefix], isPrefix: true) : Parse([]));
        return (request.HasFrom ? Parse([request.From]) : range.First, request.HasBefore ? Parse([request.Before]) : range.End);

        byte[] Parse(string[] last, bool isPrefix = false) => KeyCodec.Parse(
            codec, [.. request.Parts.Concat(last).Select((text, at) => AsNumber(types.ElementAtOrDefault(at), text))], isPrefix);
    }

    private static IEnumerable<Type> PartsOf(Type key) =>
        key.GenericTypeArguments is [_, ..] parts && !key.IsEnum ? parts.SelectMany(PartsOf) : [key];

    /// <summary>Replaces the name of an enum's member with its number. Other texts stay.</summary>
    private static string AsNumber(Type? type, string text)
    {
        if (type is not { IsEnum: true } || text is not [var first, ..] || !(char.IsLetter(first) || first == '_') || text == "null")
            return text;
        var isOneValue = !text.Contains(',', StringComparison.Ordinal) || type.IsDefined(typeof(FlagsAttribute), inherit: false);
        return isOneValue && (Enum.TryParse(type, text, out var value) || Enum.TryParse(type, text, ignoreCase: true, out value))
            ? Enum.Format(type, value, "D")
            : throw new ArgumentException($"'{text}' is not a {type.Name}. Write one of: {string.Join(", ", Enum.GetNames(type))}.");
    }

    private static FoundGrain Describe(IndexHit<object?> hit) => new()
    {
        Key = ToJson(hit.Key),
        Grain = new()
        {
            Type = ByteString.CopyFrom(hit.Grain.Type.AsSpan()),
            Key = ByteString.CopyFrom(hit.Grain.Key.AsSpan())
        },
    };

    private async Task<IndexHeader> FindAsync(RaftGroup main, string name, CancellationToken cancellationToken) =>
        survey.IndexesOf(main).ConvertAll(index => index.Name) is var names && names.Contains(name)
            ? await indexes.FindAsync(name, cancellationToken).ConfigureAwait(false)
            : throw new ArgumentException(
                $"There is no index '{name}'. The indexes are: {string.Join(", ", names.DefaultIfEmpty("none"))}.");

    private async Task<RulesReply> QueryAsync(
        IndexHeader header, IndexQueryRequest request, CancellationToken cancellationToken)
    {
        var types = own.Indexes.Where(one => one.Id == header.Id).SelectMany(one => PartsOf(one.Index.KeyType));
        var (first, end) = RangeOf(header.Codec, types, request);
        var query = new EncodedQuery(header.Name, first, end, request.Descending, request.Limit, request.Continuation)
        {
            AllowPartial = request.AllowPartial,
        };
        var page = await indexes.QueryAsync(
            query, RequireSame, key => KeyCodec.Show(header.Codec, key), cancellationToken).ConfigureAwait(false);
        return new()
        {
            Hits = { page.Hits.Select(Describe) },
            Continuation = page.Continuation ?? "",
            IsPartial = page.IsPartial,
        };

        void RequireSame(IndexHeader used)
        {
            if (used.Id != header.Id)
                throw new ReplicationConfigurationException($"Index '{header.Name}' has been replaced. Repeat the query.");
        }
    }

    /// <summary>Drops the index in the groups with its states. Their leaders then build it again.</summary>
    private Task RebuildAsync(IndexHeader header, CancellationToken cancellationToken)
    {
        IReadOnlyList<IGroupClient> groups = [.. places.GroupsOf(header.Source).Select(routes.ClientOf)];
        var drop = IndexTable.ToCommand(header, IndexTable.StepKind.Drop) with { ExpectedVersion = null };
        return groups.ForEachAsync((group, stop) => group.ProposeAsync(drop, stop).AsTask(), cancellationToken);
    }

    private async Task<RulesReply> ConfirmAsync(
        RaftGroup main, ConfirmPeriodRequest request, CancellationToken cancellationToken)
    {
        var group = new LocalGroupClient(main);
        var source = survey.ExpiriesOf(main).Find(
            one => one.GrainType.ToString() == request.GrainType && one.StateName == request.StateName)
            ?? throw new ArgumentException($"No rule expires state '{request.StateName}' of grain "
                + $"type '{request.GrainType}'. 'expiry' lists the rules.");
        while (await ExpiryTable.FindAsync(group, source, cancellationToken).ConfigureAwait(
            false) is { Shorter.Ticks: > 0 } clock
            && clock.Shorter.Ticks == request.PeriodTicks)
        {
            var result = await group.ProposeAsync(
                ExpiryTable.Replace(source, clock.With(clock.Shorter)), cancellationToken).ConfigureAwait(false);
            if (result.Status == CommandStatus.Ok)
                return new();
        }

        throw new Network.Rpc.RpcException(
            Network.Rpc.FailureKind.Rejected,
            $"No shorter period of {source} waits for a confirmation. All silos with replicas must declare it, and the leader "
            + "notices that within a minute. Nothing was changed.");
    }
}

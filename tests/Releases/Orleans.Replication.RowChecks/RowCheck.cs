using System.Text.Json;
using Newtonsoft.Json;
using Orleans.Replication.Cli;
using Orleans.Replication.Data;
using Orleans.Replication.Network.Rpc;
using Orleans.Runtime;
using Orleans.Serialization.Configuration;

namespace Orleans.Replication.RowChecks;

/// <summary>
/// Passes states through the conversion of a silo and the DuckDB of the tool. Then compares each member in the answer of
/// <c>SELECT *</c> with the object. Not thread-safe.
/// </summary>
public sealed class RowCheck : IDisposable
{
    private static readonly GrainId Grain = GrainId.Create("generated", "1");

    private readonly ScratchFolder _folder = new(parent: null);
    private readonly SqlEngine _engine;
    private int _equal;
    private int _values;
    private int _cycles;
    private int _tooWide;
    private int _tables;

    public RowCheck() => _engine = SqlEngine.Open(_folder);

    public string Summary =>
        $"Rows in SQL: {_equal} equal their state in {_values} values. Rightly refused: {_cycles} with a cycle, {_tooWide} with too many digits.";

    /// <param name="state">The object that a grain reads.</param>
    /// <param name="json">The settings of the JSON serializer; null for the binary one.</param>
    /// <returns>Null if the row is right.</returns>
    public async Task<string?> FindFaultAsync(object state, Type declared, TypeManifestOptions manifest, JsonSerializerSettings? json)
    {
        var rows = new StateRows("state", declared, new(new(json is null, json, new(manifest, []))), new(grainClass: null));
        var comparison = new RowComparison(json);
        JsonElement row;
        try
        {
            row = await QueryAsync(rows, state);
        }
        catch (RpcException error) when (NamesCycle(error.Message) && RowComparison.HasCycle(state, []))
        {
            _cycles++;
            return null;
        }
        catch (AdminException) when (RowComparison.HasHugeDecimal(state, []))
        {
            _tooWide++;
            return null;
        }
        catch (Exception error) when (error is RpcException or AdminException or QueryException)
        {
            return error.Message;
        }

        var fault = comparison.FindInMembers(state, row)
            ?? (row.TryGetProperty(RowFormat.WholeName, out var whole) ? comparison.FindInMembers(state, whole) : null);
        _values += comparison.Values;
        _equal += fault is null ? 1 : 0;
        return fault;
    }

    public void Dispose()
    {
        _engine.Dispose();
        _folder.Dispose();
    }

    /// <summary>Inside a converter, Newtonsoft.Json finds the cycle.</summary>
    private static bool NamesCycle(string message) =>
        message.Contains("has a cycle", StringComparison.Ordinal) || message.Contains("Self referencing loop", StringComparison.Ordinal);

    private async Task<JsonElement> QueryAsync(StateRows rows, object state)
    {
        var columns = rows.CreateColumns();
        var input = _folder.NewPath();
        await using (var file = File.Create(input))
        await using (var writer = new Utf8JsonWriter(file, RowFormat.WriterOptions))
            rows.WriteRow(writer, Grain, state, columns);
        var name = $"t{++_tables}";
        var fetched = new FetchedTable(input, new() { Columns = { columns }, LongestRowBytes = new FileInfo(input).Length });
        var view = TableView.Define(new(new(), Schema: null, name), fetched, name, hasKeyAlias: false);
        var result = _folder.NewPath();
        await _engine.ExecuteAsync($"{view} COPY {name} TO {SqlText.Literal(result)} (FORMAT json); DROP VIEW {name}", CancellationToken.None);

        using var output = new MemoryStream();
        new ResultPrinter(output, ResultForm.Json, escapesJson: false).Print(new(result, []), CancellationToken.None);
        return JsonElement.Parse(output.ToArray(), new() { MaxDepth = 1000 });
    }
}

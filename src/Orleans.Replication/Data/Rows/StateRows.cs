using System.Reflection;
using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Raft;
using Orleans.Replication.Serialization.Contracts;
using Orleans.Runtime;
using Orleans.Serialization.Configuration;

namespace Orleans.Replication.Data;

/// <summary>
/// Writes the states of one <see cref="StateSource"/> as plain JSON: each stored member, enums by name, lists as arrays, and exact
/// numbers and times. Lives for one request, and is not thread-safe.
/// </summary>
/// <remarks>
/// A write throws an <see cref="RpcException"/> that names the grain, for example if the state has a cycle. The JSON is then incomplete.
/// </remarks>
internal sealed class StateRows
{
    private readonly string _stateName;
    private readonly Type _stateType;
    private readonly PlainShapes _shapes;
    private readonly RowKeys _keys;
    private readonly PlainWriter _writer;
    private readonly PlainShape _shape;

    public StateRows(string stateName, Type stateType, PlainShapes shapes, RowKeys keys)
    {
        _stateName = stateName;
        _stateType = stateType;
        _shapes = shapes;
        _keys = keys;
        _writer = new(shapes);
        _shape = shapes.OfState(stateType);
    }

    /// <summary>The shape of a state whose members are its columns; null for any other state.</summary>
    private ObjectShape? Members => _shape is ObjectShape { Members.Length: > 0 } members ? members : null;

    /// <param name="services">Those of a silo.</param>
    public static StateRows Open(StateSource source, Type stateType, IServiceProvider services)
    {
        var values = source.Layout.ValuesOf(services, DataNames.Split(source.Provider).Name);
        var classes = new KnownClasses(services.GetRequiredService<IOptions<TypeManifestOptions>>().Value, []);
        var members = new PlainMembers(values?.IsOrleansBinary ?? false, values?.JsonSettings, classes, values?.TextJsonOptions);
        var grainClass = services.GetRequiredService<IDeclaredStates>().FindLoadedClass(source.GrainType);
        return new(source.StateName, stateType, new(members), new(grainClass));
    }

    /// <summary>Returns new columns for <see cref="WriteRow"/>. The first one is the key.</summary>
    public List<TableColumn> CreateColumns()
    {
        var planner = new ColumnPlanner(_shapes);
        List<TableColumn> columns = [new() { Name = RowFormat.KeyName, Type = _keys.Describe() }];
        if (Members is null)
            return [.. columns, new() { Name = RowFormat.ValueName, Type = planner.TypeOf(_stateType) }];
        columns.AddRange(planner.ColumnsOf(_stateType, Members));
        if (_shapes.IsPolymorphic(_stateType))
            columns.Add(new() { Name = RowFormat.WholeName, Type = new() { Kind = ColumnKind.Json } });
        return columns;
    }

    /// <summary>Writes one value: a text, a number, a Guid, or an object with <c>Id</c> and <c>Extension</c>.</summary>
    public void WriteKey(Utf8JsonWriter json, GrainId grain)
    {
        try
        {
            _keys.Write(json, grain);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            throw Failed(grain, error);
        }
    }

    /// <summary>Writes one value: an object with the members of a class, or else the list or scalar that the state is.</summary>
    public void WriteState(Utf8JsonWriter json, GrainId grain, object? state)
    {
        try
        {
            _writer.Begin(json, grain, hasColumns: false);
            WriteWhole(json, state);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            throw Failed(grain, error);
        }
    }

    /// <summary>Writes one object: the key, and the members of the state beside it.</summary>
    /// <param name="columns">
    /// Null for plain JSON. With the result of <see cref="CreateColumns"/>, values have the form for typed columns (see
    /// <see cref="PlainScalars"/>), and the decimal columns grow to fit them.
    /// </param>
    public void WriteRow(Utf8JsonWriter json, GrainId grain, object? state, List<TableColumn>? columns = null)
    {
        try
        {
            _writer.Begin(json, grain, hasColumns: columns is not null);
            json.WriteStartObject();
            json.WritePropertyName(RowFormat.KeyName);
            _keys.Write(json, grain);
            WriteColumns(json, state, columns);
            json.WriteEndObject();
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            throw Failed(grain, error);
        }
    }

    /// <summary>Writes one object: the key, and the mark of a deletion.</summary>
    public void WriteDeletion(Utf8JsonWriter json, GrainId grain)
    {
        json.WriteStartObject();
        json.WritePropertyName(RowFormat.KeyName);
        WriteKey(json, grain);
        json.WriteBoolean(RowFormat.DeletedName, true);
        json.WriteEndObject();
    }

    /// <returns>Null for a cleared state, and for a record with version 0.</returns>
    public async ValueTask<object?> DecodeAsync(StateDecoder decode, GrainId grain, ScannedRecord record, CancellationToken cancellationToken)
    {
        try
        {
            return record.Version == 0
                ? null
                : await decode(grain, record.Key, new StateRecord(record.Value, record.Version), cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (error is not (OutOfMemoryException or OperationCanceledException or ReplicationUnavailableException))
        {
            throw Failed(grain, error);
        }
    }

    /// <summary>Returns the error for a state that cannot be decoded or written.</summary>
    public RpcException Failed(GrainId grain, Exception error)
    {
        var cause = error is TargetInvocationException { InnerException: { } inner } ? inner : error;
        return new(FailureKind.Rejected, $"The state '{_stateName}' of grain {grain} cannot become a row. {cause.Message}");
    }

    private PlainShape ShapeOf(object state) => state.GetType() == _stateType ? _shape : _shapes.Of(state.GetType());

    private void WriteWhole(Utf8JsonWriter json, object? state)
    {
        if (state is null)
            json.WriteNullValue();
        else
            _writer.Write(state, ShapeOf(state), _stateType, column: null);
    }

    private void WriteColumns(Utf8JsonWriter json, object? state, List<TableColumn>? columns)
    {
        if (Members is null)
        {
            json.WritePropertyName(RowFormat.ValueName);
            _writer.Write(state, _stateType, columns?[^1].Type);
            return;
        }

        if (state is null)
            return;
        var shape = columns is null ? ShapeOf(state) as ObjectShape : null;
        _writer.WriteMembers(state, shape ?? Members, _stateType, columns, first: 1);
        if (columns?[^1].Name != RowFormat.WholeName)
            return;
        json.WritePropertyName(RowFormat.WholeName);
        WriteWhole(json, state);
    }
}

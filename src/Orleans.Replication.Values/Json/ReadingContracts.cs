using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Raft.Runtime;

namespace Orleans.Replication.Serialization.Json;

/// <summary>
/// The contracts for reads: Orleans' own, with a <see cref="MemberSwitch"/> for each member. They never change a shared
/// object. A switch changes its contract, so each thread needs its own.
/// </summary>
/// <param name="probe">With <see cref="JsonProbe.StoresAll"/>, these contracts are for records with an <see cref="ExactMark"/>.</param>
/// <param name="writing">It reviews each class, also in a process that only reads.</param>
internal sealed class ReadingContracts(JsonProbe probe, SharedObjects shared, JsonContracts writing) : MarkedContracts
{
    private readonly Dictionary<Type, MemberSwitch[]> _switches = [];
    private JsonReading? _current;

    public JsonReading Current => _current ?? throw new InvalidOperationException("No record is being read.");

    /// <inheritdoc cref="JsonContracts.Writers"/>
    public IContractResolver[] Writers => writing.Writers;

    /// <summary>Reads a record with some switches turned. An error is a part of the result.</summary>
    public JsonReading Read(JsonRecord record, MemberSwitch[] turned, JsonReading? before)
    {
        Invariant.Holds(_current is null, "The contracts serve one reading at a time.");
        Array.ForEach(turned, static one => one.IsTurned = true);
        try
        {
            var reading = ReadOnce(record, turned, before);
            while (reading.StartsAgain)
                reading = ReadOnce(record, turned, reading);
            return reading;
        }
        finally
        {
            Array.ForEach(turned, static one => one.IsTurned = false);
            _current = null;
        }
    }

    /// <returns>Null if the type is not read member by member.</returns>
    public MemberSwitch[]? SwitchesOf(Type type) => ResolveContract(type) is JsonObjectContract ? _switches[type] : null;

    protected override JsonArrayContract CreateArrayContract(Type objectType)
    {
        var contract = base.CreateArrayContract(objectType);
        contract.OnDeserializedCallbacks.Add((list, _) => Current.Filled.TryAdd(list, true));
        return contract;
    }

    protected override JsonObjectContract CreateObjectContract(Type objectType)
    {
        writing.ResolveContract(objectType);
        var contract = base.CreateObjectContract(objectType);
        if (probe.StoresAllOf(contract))
            IdMembers.AddTo(contract, probe, CreateProperty);
        if (probe.StoresAll)
            ExactMark.Accept(contract);
        var switches = Nullable.GetUnderlyingType(objectType) is { } bare
            ? ShareSwitches(contract, bare)
            : [.. JsonMember.Of(contract).Select(member => new MemberSwitch(member, this, probe, shared))];
        _switches[objectType] = switches;
        foreach (var property in contract.Properties)
        {
            var isWanted = property.ShouldDeserialize;
            property.ShouldDeserialize = owner => !Current.IsShared(owner) && isWanted?.Invoke(owner) != false;
        }

        if (contract.ExtensionDataSetter is { } extend)
            contract.ExtensionDataSetter = Guard(extend, contract, switches);
        Guard(contract.OnDeserializingCallbacks);
        Guard(contract.OnDeserializedCallbacks);
        var skipped = Array.FindAll(switches, one => one is { IsPrivate: true, IsSimple: false });
        contract.OnDeserializingCallbacks.Add((owner, _) => Begin(owner, skipped));
        foreach (var member in switches.Where(one => one.MayBeSwapped))
            contract.OnDeserializingCallbacks.Add((owner, _) => Current.StartWith(member.ValueIn(owner)));
        return contract;
    }

    /// <summary>A struct has a second contract where it is nullable.</summary>
    private MemberSwitch[] ShareSwitches(JsonObjectContract nullable, Type bare)
    {
        nullable.Properties.Clear();
        foreach (var property in ((JsonObjectContract)ResolveContract(bare)).Properties)
            nullable.Properties.Add(property);
        return _switches[bare];
    }

    /// <summary>JSON gives each skipped member to the extension data. The next save would then store it twice.</summary>
    private ExtensionDataSetter Guard(ExtensionDataSetter extend, JsonObjectContract contract, MemberSwitch[] switches) =>
        (owner, key, value) =>
        {
            var property = contract.Properties.GetClosestMatchProperty(key);
            var member = Array.Find(switches, one => one.Member.Property == property);
            var isRead = member is { IsPrivate: true }
                || (member is { CanSet: false, FillsList: true } && member.ValueIn(owner) is { } list && JsonProbe.IsFillable(list));
            if (!isRead && !Current.IsShared(owner))
                extend(owner, key, value);
        };

    private void Guard(IList<SerializationCallback> callbacks)
    {
        for (var i = 0; i < callbacks.Count; i++)
        {
            var callback = callbacks[i];
            callbacks[i] = (owner, context) =>
            {
                if (!Current.StartsAgain && !Current.IsShared(owner))
                    callback(owner, context);
            };
        }
    }

    private void Begin(object owner, MemberSwitch[] skipped)
    {
        if (Current.IsShared(owner))
            return;
        Current.Count(owner.GetType());
        foreach (var member in skipped)
        {
            if (!member.IsParameter || Current.IsInitial(owner))
                Current.Meet(member);
        }
    }

    private JsonReading ReadOnce(JsonRecord record, MemberSwitch[] turned, JsonReading? before)
    {
        var serializer = record.CreateSerializer();
        var outer = serializer.ContractResolver;
        var reading = new JsonReading(turned, shared, serializer.ReferenceResolver!, before);
        _current = reading;
        serializer.ContractResolver = this;
        serializer.ReferenceResolver = reading;
        try
        {
            using var text = new JsonTextReader(record.Open());
            reading.Value = serializer.Deserialize(text, record.Type);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            reading.Error = error;
        }

        // A converter may keep the serializer, and use it on another thread.
        serializer.ContractResolver = outer;
        return reading;
    }
}

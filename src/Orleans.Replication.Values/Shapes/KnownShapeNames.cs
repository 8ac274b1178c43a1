using System.Collections.Concurrent;
using System.Text;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.Shapes;

/// <summary>Where the cluster keeps the text of each <see cref="ShapeNames"/>.</summary>
internal interface IShapeNameStore
{
    /// <summary>True in a process without a replica. It needs a request for each read, and never leads a group.</summary>
    bool IsRemote { get; }

    /// <summary>Tries until the notes are read. With a running replica, the task is complete at once. Does not throw.</summary>
    Task<IReadOnlyList<string>> ReadAsync(string grainType, string stateName);

    /// <summary>Stores a note in the background.</summary>
    void Add(string grainType, string stateName, string note);
}

/// <summary>
/// Notes the member names of each shape that this process writes, and finds those of the shapes that other builds have written.
/// Notes belong to a grain type and a state name, because unrelated classes have equal shapes. Thread-safe.
/// </summary>
/// <remarks>The cache lives as long as the process. Names can be made at run time, so their number is limited.</remarks>
internal sealed partial class KnownShapeNames(
    IShapeNameStore store, Strictness strictness, [SiloClock] TimeProvider time, ILogger logger)
{
    /// <summary>A journal has no state name, so the members of its events are noted under this one.</summary>
    public const string OfJournal = "(events)";

    private const int MaxGrainTypes = 10_000;
    private const int MaxNamesOfType = 64;
    private const int MaxOtherShapes = 256;

    /// <summary>
    /// How often notes are read again while records of another shape are read. Their note may have come later.
    /// </summary>
    private static readonly TimeSpan Lifetime = TimeSpan.FromSeconds(1);

    /// <summary>How long a process without a replica waits for the notes of a shape that it meets for the first time.</summary>
    private static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(2);

    private readonly ConcurrentDictionary<byte[], ConcurrentDictionary<byte[], Scope>> _scopes =
        new(concurrencyLevel: 1, capacity: 31, ByteKeyComparer.Instance);
    private volatile bool _hasWarned;

    /// <summary>Call it when a record with the shape of a class of this build is read or written. It never waits.</summary>
    /// <param name="key">Starts with a <see cref="StateKey"/>. If it is empty, nothing happens.</param>
    /// <exception cref="ReplicationConfigurationException"><see cref="Strictness"/> refuses swapped members.</exception>
    public void Use(ReadOnlySpan<byte> key, OwnClass own, bool isWrite)
    {
        if (key.IsEmpty)
            return;
        var use = own.FirstUse is { } first && first.Scope.Has(key) ? first : FindUse(key, own);
        if (use is null)
            return;
        if (use.Swap is { IsCompletedSuccessfully: true, Result: { } swap })
            Report(use.Scope, swap);
        if (!isWrite || use.IsWritten)
            return;
        if (use.Scope.Written.TryAdd(own.Note.Text, own.Note))
            _ = AddAsync(use, own.Note);
        use.IsWritten = true;
    }

    /// <summary>
    /// Returns a stored shape that the class does not have in this build, with its names; null if it has no note.
    /// </summary>
    /// <param name="key">Starts with a <see cref="StateKey"/>, or is empty.</param>
    /// <param name="className">See <see cref="ShapeNames.ClassName"/>.</param>
    /// <param name="recorded">What the record has for it: the text, or the <see cref="ShapeNames.Stamp"/>.</param>
    public WireShape? Find(ReadOnlySpan<byte> key, string className, string recorded)
    {
        if (key.IsEmpty || FindScope(key) is not { } scope)
            return null;
        if (!scope.Others.TryGetValue((className, recorded), out var other))
        {
            if (scope.Others.Count >= MaxOtherShapes)
                return null;
            other = scope.Others.GetOrAdd((className, recorded), new OtherShape(
                scope, className, recorded, new(() => LoadInTimeAsync(scope))));
        }

        // Value and IReplicationGroup.Read cannot await, and a read without the notes could return a wrong value.
        if (!other.FirstLoad.IsCompleted && store.IsRemote && other.Named is null)
            other.FirstLoad.Wait(MaxWait);
        else if (scope.Loading.IsCompleted && time.GetElapsedTime(scope.LoadedAt) >= Lifetime)
            _ = LoadAsync(scope);
        return other.Named;
    }

    /// <inheritdoc cref="Strictness.Report"/>
    public void Report(ReadOnlySpan<byte> key, Misreading doubt)
    {
        if (FindScope(key) is { } scope)
            Report(scope, doubt);
    }

    private static void Split(ReadOnlySpan<byte> key, out ReadOnlySpan<byte> grainType, out ReadOnlySpan<byte> stateName)
    {
        var reader = FieldReader.Key(key);
        grainType = reader.Span();
        reader.Span();
        stateName = reader.Span();
    }

    private void Report(Scope scope, Misreading doubt)
    {
        if (doubt.Certainty == Certainty.Hint || IsAccepted(scope))
            strictness.Warn((scope, doubt), Describe);
        else
            strictness.Report((scope, doubt), () => $"{Describe()} If it is intended, add 'members/{scope.PermitName}' to CatalogChanges.");

        string Describe() =>
            $"The class of the state '{scope.StateName}' of the grain type '{scope.GrainType}' has changed. {doubt}";
    }

    private bool IsRefused(Scope scope, Misreading? swap) =>
        strictness.IsStrict && swap is { Certainty: > Certainty.Hint } && !IsAccepted(scope);

    /// <summary>The same edit is a break of the state's contract, so the entry for that break counts too.</summary>
    private bool IsAccepted(Scope scope) => strictness.Permits.Any(permit =>
        permit == $"members/{scope.PermitName}" || permit.StartsWith($"contract/{scope.PermitName}@", StringComparison.Ordinal));

    private Usage? FindUse(ReadOnlySpan<byte> key, OwnClass own)
    {
        if (FindScope(key) is not { } scope)
            return null;
        if (!scope.Uses.TryGetValue(own, out var use))
            use = scope.Uses.GetOrAdd(own, new Usage(scope, FindSwapAsync(scope, own)));
        if (own.FirstUse is null)
            own.FirstUse = use;
        return use;
    }

    private Scope? FindScope(ReadOnlySpan<byte> key)
    {
        Split(key, out var grainType, out var stateName);
        if (!_scopes.GetAlternateLookup<ReadOnlySpan<byte>>().TryGetValue(grainType, out var names)
            && _scopes.Count < MaxGrainTypes)
            names = _scopes.GetOrAdd(grainType.ToArray(), _ => new(concurrencyLevel: 1, capacity: 1, ByteKeyComparer.Instance));
        if (names is not null && names.GetAlternateLookup<ReadOnlySpan<byte>>().TryGetValue(stateName, out var scope))
            return scope;
        if (names is not null && names.Count < MaxNamesOfType)
            return names.GetOrAdd(stateName.ToArray(), new Scope(grainType.ToArray(), stateName.ToArray()));
        if (!_hasWarned)
        {
            _hasWarned = true;
            LogTooManyNames(StateKey.Describe(key).ReplaceLineEndings(" "), MaxNamesOfType, MaxGrainTypes);
        }

        return null;
    }

    private async Task LoadInTimeAsync(Scope scope) =>
        await LoadAsync(scope).WaitAsync(MaxWait, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    private Task LoadAsync(Scope scope)
    {
        scope.LoadedAt = time.GetTimestamp();
        return scope.Loading = ReadAsync();

        async Task ReadAsync()
        {
            var texts = await store.ReadAsync(scope.GrainType, scope.StateName).ConfigureAwait(false);
            foreach (var text in texts.Where(text => !scope.Stored.ContainsKey(text)))
            {
                if (ShapeNames.Parse(text) is { } note)
                    scope.Stored[text] = note;
            }
        }
    }

    /// <summary>
    /// Members of one kind can change places without a change of the shape. Then no record shows which order it has.
    /// </summary>
    private async Task<Misreading?> FindSwapAsync(Scope scope, OwnClass own)
    {
        await LoadAsync(scope).ConfigureAwait(false);
        var others = scope.All.Where(note => (note.ClassName, note.Shape) == (own.Note.ClassName, own.Note.Shape)
            && note.Text != own.Note.Text);
        if (scope.Stored.ContainsKey(own.Note.Text) || others.ToList() is not [_, ..] notes)
            return null;
        var swap = ShapeNames.Combine(notes).Objects().Zip(own.Shape.Objects(), MovedMembers.Find)
            .Aggregate(default(Misreading), Misreading.Graver);
        if (swap is not null && !IsRefused(scope, swap))
            Report(scope, swap);
        return swap;
    }

    /// <summary>A refused class is not noted, so that it stays refused.</summary>
    private async Task AddAsync(Usage use, ShapeNames note)
    {
        if (!IsRefused(use.Scope, await use.Swap.ConfigureAwait(false)) && !use.Scope.Stored.ContainsKey(note.Text))
            store.Add(use.Scope.GrainType, use.Scope.StateName, note.Text);
    }

    [LoggerMessage(Level = LogLevel.Warning,
        Message = "The member names of {State} are not recorded in the catalog, because this process has used more "
            + "than {Names} state names of one grain "
            + "type, or more than {GrainTypes} grain types. In further states, not every moved member is detected.")]
    private partial void LogTooManyNames(string state, int names, int grainTypes);

    /// <summary>A class of this build, as the declared type of a state or as a type that a value names.</summary>
    internal sealed class OwnClass(WireShape shape, ShapeNames note)
    {
        public WireShape Shape => shape;

        public ShapeNames Note => note;

        /// <summary>Saves the lookups for a class that only one state uses.</summary>
        public Usage? FirstUse { get; set; }
    }

    /// <summary>A class of this build in one scope.</summary>
    internal sealed class Usage(Scope scope, Task<Misreading?> swap)
    {
        public Scope Scope => scope;

        public Task<Misreading?> Swap => swap;

        public bool IsWritten { get; set; }
    }

    /// <summary>A shape that another build has written in one scope.</summary>
    /// <param name="firstLoad">
    /// Reads the notes once after this shape was met, because they may be newer than the last read.
    /// </param>
    internal sealed class OtherShape(Scope scope, string className, string recorded, Lazy<Task> firstLoad)
    {
        private Tuple<int, WireShape?>? _built;

        public Task FirstLoad => firstLoad.Value;

        /// <summary>Null if no note fits. Notes are only added, so their number shows when to look again.</summary>
        public WireShape? Named =>
            scope.Stored.Count + scope.Written.Count is var count && _built is { } built && built.Item1 == count
            ? built.Item2
            : (_built = new(count, Build())).Item2;

        private WireShape? Build()
        {
            var notes = scope.All.Where(note => note.ClassName == className
                && (recorded is [var stamp] ? note.Stamp == stamp : note.Shape == recorded)).ToList();
            return notes.DistinctBy(note => note.Shape).Count() == 1 ? ShapeNames.Combine(notes) : null;
        }
    }

    /// <summary>The notes of one grain type and state name, by their texts.</summary>
    internal sealed class Scope(byte[] grainType, byte[] stateName)
    {
        public string GrainType => Encoding.UTF8.GetString(grainType);

        public string StateName => Encoding.UTF8.GetString(stateName);

        /// <summary>The state, as the entries of <c>CatalogChanges</c> name it.</summary>
        public string PermitName => field ??= DataNames.AsListItem(
            DataNames.Of(Encoding.UTF8.GetString(DataNames.WithoutArguments(grainType)), StateName == OfJournal ? "" : StateName));

        public ConcurrentDictionary<string, ShapeNames> Stored { get; } = Small<string, ShapeNames>();

        /// <summary>The notes of this process, which may still be on their way to the store.</summary>
        public ConcurrentDictionary<string, ShapeNames> Written { get; } = Small<string, ShapeNames>();

        public ConcurrentDictionary<OwnClass, Usage> Uses { get; } = Small<OwnClass, Usage>();

        public ConcurrentDictionary<(string ClassName, string Recorded), OtherShape> Others { get; } =
            Small<(string, string), OtherShape>();

        public Task Loading { get; set; } = Task.CompletedTask;

        public long LoadedAt { get; set; }

        public IEnumerable<ShapeNames> All => Stored.Concat(Written).DistinctBy(note => note.Key).Select(note => note.Value);

        public bool Has(ReadOnlySpan<byte> key)
        {
            Split(key, out var type, out var name);
            return type.SequenceEqual(grainType) && name.SequenceEqual(stateName);
        }

        private static ConcurrentDictionary<TKey, TValue> Small<TKey, TValue>() where TKey : notnull =>
            new(concurrencyLevel: 1, capacity: 1);
    }
}

using System.Diagnostics;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Providers.States.Checks;

/// <summary>
/// The versions that the current caller has read of one state, or of the items of one dictionary. A write without a condition
/// expects that version, so that it cannot undo a change of somebody else. Thread-safe.
/// </summary>
/// <remarks>
/// The versions flow with the execution context, because many callers can share one state object. A caller is a grain call or a
/// web request. Elsewhere, it is the async method that reads first, with all that it calls.
/// </remarks>
/// <param name="cluster">Equal for all states of one silo, client or group in memory.</param>
/// <param name="key">The key of the state, or of the header of the dictionary.</param>
internal sealed class ReadVersions(object cluster, string group, byte[] key)
{
    /// <summary>The key of the only item of a state.</summary>
    public static readonly byte[] Whole = [];

    /// <summary>A caller remembers at least this many of the states and items that it has read last, and at most twice as many.</summary>
    private const int MaxRemembered = 4_096;

    private const int MaxRecent = 8;

    /// <summary>
    /// After this many equal reads in a row, a further one shares the entry of the last, and allocates nothing. Tasks that such a
    /// loop starts could share it too, and write with each other's version. So the first reads have their own.
    /// </summary>
    private const int MaxRepeats = 16;

    /// <summary>The activity that ASP.NET Core starts for a request, unless its logging and tracing are both off.</summary>
    private const string RequestActivity = "Microsoft.AspNetCore.Hosting.HttpRequestIn";

    private static readonly AsyncLocal<Flow?> Current = new();

    /// <summary>Starts a new caller, until the calling async method returns.</summary>
    public static void BeginCall() => Current.Value = new(new(), []);

    /// <summary>Call it before each read, and not from an async method, whose caller would not get the new context.</summary>
    public static void BeginRead()
    {
        var (caller, recent) = Current.Value ?? new(OfRequest() ?? new(), []);
        if (recent.Length == MaxRecent)
        {
            // The methods that still have it would miss later changes.
            recent[^1].IsOutdated = true;
            recent = recent[..^1];
        }

        Current.Value = new(caller, [new(), .. recent]);
    }

    /// <summary>Begins and notes the read of a state that did not have to wait.</summary>
    public void NoteLocalRead(long version, object? value)
    {
        var last = Current.Value?.Recent is [var newest, ..] ? newest : null;
        var isRepeated = last is { IsOutdated: false } && last.Subject == SubjectOf(Whole) && ReferenceEquals(last.Value, value)
            && last.OfValue == new SeenVersion(version) && last.Latest == last.OfValue;
        if (isRepeated && last!.Repeats == MaxRepeats)
            return;
        BeginRead();
        Current.Value!.Recent[0].Repeats = isRepeated ? last!.Repeats + 1 : 0;
        NoteRead(Whole, new(version), value);
    }

    /// <summary>Notes the result of a read.</summary>
    /// <param name="value">The object that the caller gets; null for none.</param>
    public void NoteRead(byte[] item, SeenVersion version, object? value)
    {
        if (Current.Value is not var (caller, recent))
            return;
        var subject = SubjectOf(item);
        lock (caller)
        {
            if (recent is [{ Subject: null } own, ..])
                own.Fill(subject, value, version);
            foreach (var read in recent)
            {
                if (read.Subject == subject)
                    read.Latest = version;
            }

            caller.Remember(subject, version);
        }
    }

    /// <summary>Notes a write of this caller.</summary>
    /// <param name="item">Null for all items.</param>
    /// <param name="version">0 for a deletion.</param>
    /// <param name="hasExpired">See <see cref="SeenVersion.HasExpired"/>.</param>
    public void NoteWrite(byte[]? item, long version, Func<bool>? hasExpired = null) =>
        Change(item, seen => new(version == 0 ? 0 : Math.Max(version, seen.Expected)) { HasExpired = hasExpired });

    /// <summary>Notes a command of this caller that may have changed or deleted an item.</summary>
    /// <param name="item">Null for all items.</param>
    public void NoteCommand(byte[]? item, long version) => Change(item, seen => seen.After(version));

    /// <summary>
    /// Notes that an operation or a clear of a state is under way, until the result is disposed. A write behind it cannot know the
    /// version to expect, so it has no condition, and keeps its place.
    /// </summary>
    /// <returns>Null if this caller has not read the state.</returns>
    public IDisposable? BeginCommand()
    {
        if (FindFlow() is not var (caller, _))
            return null;
        var subject = SubjectOf(Whole);
        lock (caller)
        {
            if (!caller.Versions.ContainsKey(subject))
                return null;
            caller.Running[subject] = caller.Running.GetValueOrDefault(subject) + 1;
            return new RunningCommand(caller, subject);
        }
    }

    /// <summary>Returns null if this caller has not read the item, or if its own command is about to change it.</summary>
    /// <param name="value">The object to write. If a recent read has returned it, that read counts, and not a later one.</param>
    public SeenVersion? Find(byte[] item, object? value)
    {
        if (FindFlow() is not var (caller, recent))
            return null;
        var subject = SubjectOf(item);
        lock (caller)
        {
            if (caller.Running.ContainsKey(subject))
                return null;
            var reads = Array.FindAll(recent, read => !read.IsOutdated && read.Subject == subject);
            if (value is not null && Array.Find(reads, read => ReferenceEquals(read.Value, value)) is { } origin)
                return origin.OfValue;
            if (reads is [var last, ..])
                return last.Latest;
            return caller.Versions.TryGetValue(subject, out var known) ? known.Seen : null;
        }
    }

    /// <summary>Creates the error for a write whose state or item has changed since the caller's read.</summary>
    public static VersionMismatchException Mismatch(long expected, long found, string intended = "call OverwriteAsync") => new(
        expected,
        found,
        " The caller has read it, and somebody else has changed it since. Read it again, or use an operation. "
        + $"If the last write is meant to win, {intended}.");

    private static Flow? FindFlow() => Current.Value ?? (OfRequest() is { } caller ? new(caller, []) : null);

    private static Caller? OfRequest()
    {
        var request = Activity.Current;
        while (request is { OperationName: not RequestActivity })
            request = request.Parent;
        if (request is null)
            return null;
        lock (request)
        {
            var caller = request.GetCustomProperty(nameof(ReadVersions)) as Caller ?? new();
            request.SetCustomProperty(nameof(ReadVersions), caller);
            return caller;
        }
    }

    private Subject SubjectOf(byte[] item) => new(cluster, group, key, item);

    private void Change(byte[]? item, Func<SeenVersion, SeenVersion> change)
    {
        if (FindFlow() is not var (caller, recent))
            return;
        var changed = SubjectOf(item ?? Whole);
        lock (caller)
        {
            foreach (var read in recent.Where(read => read.Subject is { } subject && IsChanged(subject)))
            {
                read.Latest = change(read.Latest);
                read.OfValue = change(read.OfValue);
            }

            foreach (var subject in item is null ? caller.Versions.Keys.Where(IsChanged).ToArray() : [changed])
            {
                if (caller.Versions.TryGetValue(subject, out var known))
                    caller.Versions[subject] = known with { Seen = change(known.Seen) };
            }
        }

        bool IsChanged(Subject subject) => (item is null ? subject with { Item = Whole } : subject) == changed;
    }

    private readonly record struct Subject(object Cluster, string Group, byte[] Key, byte[] Item)
    {
        public bool Equals(Subject other) => Cluster == other.Cluster && Group == other.Group
            && Key.AsSpan().SequenceEqual(other.Key) && Item.AsSpan().SequenceEqual(other.Item);

        public override int GetHashCode() =>
            HashCode.Combine(ByteKeyComparer.Instance.GetHashCode(Key), ByteKeyComparer.Instance.GetHashCode(Item));
    }

    /// <summary>What one async method knows.</summary>
    /// <param name="Recent">
    /// The last reads of this method and of its callers, newest first. Tasks that run side by side have their own, so that one
    /// cannot write with the version of another.
    /// </param>
    private sealed record Flow(Caller Caller, Read[] Recent);

    /// <summary>Has the reads of all its methods, also of those that have returned. Its lock also guards each <see cref="Read"/>.</summary>
    private sealed class Caller
    {
        private long _reads;

        /// <summary>Each version, with the number of the read that has last returned it.</summary>
        public Dictionary<Subject, (SeenVersion Seen, long Read)> Versions => field ??= [];

        /// <summary>The number of its commands that are under way, for each state that has one.</summary>
        public Dictionary<Subject, int> Running => field ??= [];

        public void Remember(Subject subject, SeenVersion version)
        {
            Versions[subject] = (version, ++_reads);
            if (Versions.Count < 2 * MaxRemembered)
                return;
            foreach (var oldest in Versions.OrderBy(one => one.Value.Read).Take(MaxRemembered).ToList())
                Versions.Remove(oldest.Key);
        }
    }

    private sealed class RunningCommand(Caller caller, Subject subject) : IDisposable
    {
        public void Dispose()
        {
            lock (caller)
            {
                if (--caller.Running[subject] == 0)
                    caller.Running.Remove(subject);
            }
        }
    }

    private sealed class Read
    {
        /// <summary>Null until the read has succeeded.</summary>
        public Subject? Subject { get; private set; }

        public object? Value { get; private set; }

        /// <summary>Only own changes advance it.</summary>
        public SeenVersion OfValue { get; set; }

        /// <summary>Later reads advance it too.</summary>
        public SeenVersion Latest { get; set; }

        public bool IsOutdated { get; set; }

        public int Repeats { get; set; }

        public void Fill(Subject subject, object? value, SeenVersion version)
        {
            Subject = subject;
            Value = value;
            OfValue = version;
        }
    }
}

/// <summary>The version of a state or an item, as far as a caller knows it.</summary>
/// <param name="Known">The version that it has read or written; 0 for none.</param>
/// <param name="First">The first of its commands that may have changed the item since; 0 for none.</param>
/// <param name="Last">The last of those.</param>
internal readonly record struct SeenVersion(long Known, long First = 0, long Last = 0)
{
    /// <summary>Null if it has no time to live.</summary>
    public Func<bool>? HasExpired { get; init; }

    /// <summary>The version to try first.</summary>
    public long Expected => Last == 0 ? Known : Last;

    /// <summary>True if an expiry or the caller's own commands explain a version. Their answers do not show what they have changed.</summary>
    public bool Explains(long found) =>
        found == Known || (found == 0 ? Last != 0 || HasExpired?.Invoke() == true : found >= First && found <= Last);

    public SeenVersion After(long command) => new(Known, Last == 0 ? command : Math.Min(First, command), Math.Max(Last, command));
}

/// <summary>Makes each grain call, and each tick of a timer, a new caller for <see cref="ReadVersions"/>.</summary>
internal sealed class ReadVersionsFilter : IIncomingGrainCallFilter
{
    /// <summary>It comes before the filters of the application, because these may read states too.</summary>
    public static void AddTo(IServiceCollection services)
    {
        if (!services.Any(service => !service.IsKeyedService && service.ImplementationInstance is ReadVersionsFilter))
            services.Insert(0, ServiceDescriptor.Singleton<IIncomingGrainCallFilter>(new ReadVersionsFilter()));
    }

    public Task Invoke(IIncomingGrainCallContext context)
    {
        ReadVersions.BeginCall();
        return context.Invoke();
    }
}

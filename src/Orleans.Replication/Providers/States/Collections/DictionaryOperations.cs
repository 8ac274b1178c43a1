using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.Runtime.ExceptionServices;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Builds;
using Orleans.Replication.Serialization.Kept;
using Orleans.Replication.Serialization.States;
using Orleans.Serialization;

namespace Orleans.Replication.Providers.States.Collections;

/// <summary>Runs the application's operations on dictionaries, on the leader.</summary>
internal sealed class DictionaryOperations(OperationRunner runner)
{
    private static readonly ConcurrentDictionary<Type, Contract> Contracts = new();

    /// <summary>Runs an operation. An exception rejects it.</summary>
    /// <returns>The result, serialized by Orleans.</returns>
    public ReadOnlyMemory<byte> Run(
        ReadOnlyMemory<byte> operation, StoredDictionary dictionary, byte[] header, in OperationContext context)
    {
        var (read, length) = runner.Read(operation, header);
        try
        {
            var contract = Contracts.GetOrAdd(read.GetType(), FindContract);
            var losses = runner.CheckBuild(operation, length, read, contract.Types);
            return contract.Run(read, dictionary, header, runner.Services, losses, runner.WithClock(context));
        }
        catch (Exception error) when (error is not (IOException or Raft.RaftException))
        {
            runner.LogFault(operation, header, error);
            throw;
        }
    }

    private static Contract FindContract(Type operation)
    {
        var contracts = operation.GetInterfaces()
            .Where(contract => contract.IsGenericType && contract.GetGenericTypeDefinition() == typeof(IDictionaryOperation<,,>))
            .ToArray();
        return contracts is [var only]
            ? (Contract)Activator.CreateInstance(typeof(Contract<,,>).MakeGenericType(only.GetGenericArguments()))!
            : throw new ArgumentException($"{operation} implements IDictionaryOperation {contracts.Length} times. It must do so exactly once.");
    }

    private abstract class Contract
    {
        public abstract OperationTypes Types { get; }

        public abstract ReadOnlyMemory<byte> Run(
            object operation, StoredDictionary dictionary, byte[] header, IServiceProvider services,
                LossCheck? losses, in OperationContext context);
    }

    private sealed class Contract<TKey, TValue, TResult> : Contract
    {
        public override OperationTypes Types { get; } = new(typeof(TValue), typeof(TResult));

        public override ReadOnlyMemory<byte> Run(
            object operation, StoredDictionary dictionary, byte[] header, IServiceProvider services,
                LossCheck? losses, in OperationContext context)
        {
            var items = new Items<TKey, TValue>(dictionary.WithKeys(KeyCodec.Of<TKey>().Name), new(services, header), header, losses);
            TResult result;
            try
            {
                OperationScope.Running = context;
                result = ((IDictionaryOperation<TKey, TValue, TResult>)operation).Apply(items, context);
            }
            catch (Exception error) when (error is IOException or Raft.RaftException)
            {
                // If the table has failed, End throws that failure instead.
                throw new OperationFailedException(error);
            }
            finally
            {
                OperationScope.Running = default;
                items.End();
            }

            var answer = new FieldWriter();
            Nesting.Serialize(services.GetRequiredService<Serializer<TResult>>(), result, answer, "The result of an operation on", header);
            return losses?.End(answer.ToArray(), items.HasSet) ?? answer.ToArray();
        }
    }

    private sealed class Items<TKey, TValue>(StoredDictionary dictionary, ItemSerializer<TValue> values, byte[] header, LossCheck? losses)
        : IDictionaryItems<TKey, TValue>
    {
        private ExceptionDispatchInfo? _failure;
        private bool _isEnded;

        /// <summary>The items with unknown members that the operation has read.</summary>
        private List<(byte[] Key, TValue Value, KeptMembers Kept)>? _read;

        public bool HasSet { get; private set; }

        public long Count => Use(stored => stored.Count());

        public bool ContainsKey(TKey key) => FindStored(key) is not null;

        public bool TryGetValue(TKey key, [MaybeNullWhen(false)] out TValue value)
        {
            var item = FindStored(key);
            value = item is { } found ? Noted(values.Deserialize(found.Value), found) : default;
            return item is not null;
        }

        public DictionaryItem<TKey, TValue>? Find(TKey key) =>
            FindStored(key) is { } item ? Read(item) : null;

        public IReadOnlyList<DictionaryItem<TKey, TValue>> GetRange(ItemRange<TKey> range, int maxItems)
        {
            ArgumentOutOfRangeException.ThrowIfLessThan(maxItems, 1);
            return Use(stored => stored.Scan(range.First ?? [], range.End ?? []).Where(item => !stored.IsExpired(item)).Take(maxItems).ToList())
                .ConvertAll(Read);
        }

        public void Set(TKey key, TValue value, TimeSpan? timeToLive)
        {
            var (encoded, bytes, ticks) = (KeyCodec.Encode(key), values.Serialize(value), DictionaryChanges.TicksOf(timeToLive));
            if (values is { MustLook: true, Keeper: { } keeper })
                bytes = keeper.AddTo(bytes, value, FindKept(encoded, value, keeper)).ToArray();
            Use(stored =>
            {
                stored.Set(encoded, bytes, ticks);
                return HasSet = true;
            });
        }

        public bool Remove(TKey key)
        {
            var encoded = KeyCodec.Encode(key);
            return Use(stored => stored.Remove(encoded));
        }

        /// <summary>Throws a failure of the table again. The operation may have caught it, but its changes are incomplete.</summary>
        public void End()
        {
            _isEnded = true;
            _failure?.Throw();
        }

        private DictionaryItem<TKey, TValue> Read(StoredItem stored)
        {
            var item = values.Deserialize<TKey>(stored);
            Noted(item.Value, stored);
            return item;
        }

        private TValue Noted(TValue value, in StoredItem item)
        {
            losses?.Read(new(item.Value));
            if (values.Keeper?.Find(new(item.Value), value, header, DictionaryKind.Provider) is { } kept)
                (_read ??= []).Add((item.Key, value, kept));
            return value;
        }

        /// <summary>Unknown members follow their object, also to another key. Otherwise they stay with the key while it exists.</summary>
        private KeptMembers? FindKept(byte[] key, TValue value, StateKeeper<TValue> keeper)
        {
            if (_read?.FindLast(read => ReferenceEquals(read.Value, value)).Kept is { } ofObject)
                return ofObject;
            if (Use(stored => stored.Find(key)) is not { } item || !keeper.MayHaveUnknown(new(item.Value)))
                return null;
            if (_read?.FindLast(read => read.Key.AsSpan().SequenceEqual(key)).Kept is { } ofKey)
                return ofKey;
            return keeper.TryRead(item.Value, header, out var before)
                ? keeper.Find(new(item.Value), before, header, DictionaryKind.Provider)
                : null;
        }

        private StoredItem? FindStored(TKey key)
        {
            var encoded = KeyCodec.Encode(key);
            return Use(stored => stored.Find(encoded));
        }

        private T Use<T>(Func<StoredDictionary, T> access)
        {
            if (_isEnded)
                throw new InvalidOperationException("The items of a dictionary can only be used while the operation runs.");
            try
            {
                return access(dictionary);
            }
            catch (Exception error)
            {
                _failure ??= ExceptionDispatchInfo.Capture(error);
                throw;
            }
        }
    }
}

using System.Collections;
using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Serialization;

namespace Behaviours.Running;

/// <summary>
/// What one behaviour has observed. A fact must be the same in each run, so it has no time, version, id or message.
/// </summary>
public sealed class Facts(string name)
{
    private static readonly JsonSerializerOptions Format = new()
    {
        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
        Converters = { new JsonStringEnumConverter() },
    };

    private readonly ConcurrentQueue<string> _lines = [];

    /// <summary>The name of the behaviour. It is unique, so it also serves as a key in the shared cluster.</summary>
    public string Name => name;

    /// <summary>A grain without a class, for the states of this behaviour.</summary>
    public GrainId Grain => GrainId.Create("owner", name);

    public IReadOnlyCollection<string> Lines => _lines;

    public bool HasFailed { get; private set; }

    /// <summary>Notes a value as JSON. A tuple is written as an array.</summary>
    public void Note(string what, object? value) => Add(what, JsonSerializer.Serialize(Plain(value), Format));

    /// <summary>
    /// Notes the type of the exception, or else the result. Use it only for a call that some release refuses: the same
    /// exception on both sides counts as the same behaviour.
    /// </summary>
    public async Task Try<T>(string what, Func<Task<T>> call)
    {
        T result;
        try
        {
            result = await call();
        }
        catch (Exception error)
        {
            var cause = error switch
            {
                OperationRejectedException { ErrorType: [_, ..] type } => $" for {type}",
                { InnerException: { } inner } when error.GetType() == typeof(OrleansException) => $" for {inner.GetType()}",
                _ => "",
            };
            Add(what, $"throws {error.GetType().Name}{cause}");
            return;
        }

        Note(what, result);
    }

    /// <inheritdoc cref="Try{T}"/>
    public Task Try(string what, Func<Task> call) => Try(what, async () =>
    {
        await call();
        return "done";
    });

    /// <summary>
    /// Notes that the behaviour did not reach its end. build/compat/compare-behaviours.sh looks for this line.
    /// </summary>
    public void Fail(Exception error)
    {
        HasFailed = true;
        Add("FAILED", error.GetType().Name);
    }

    private static object? Plain(object? value) => value switch
    {
        ITuple tuple => Enumerable.Range(0, tuple.Length).Select(index => Plain(tuple[index])),
        IEnumerable items and not (string or IDictionary) => items.Cast<object?>().Select(Plain),
        _ => value,
    };

    private void Add(string what, string value) => _lines.Enqueue($"{name}: {what}: {value}");
}

using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.CompilerServices;
using Microsoft.Extensions.Options;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Contracts;
using Orleans.Replication.Serialization.RoundTrips;
using Orleans.Replication.Serialization.States;
using Orleans.Serialization.Configuration;

namespace Orleans.Replication.Providers.States.Checks;

/// <summary>
/// The initial values that a missing state lacks, because its constructor has a required parameter and does not run. The first
/// change of such a state must not store a wrong value. Thread-safe.
/// </summary>
/// <remarks>
/// A change may set a member to 0 on purpose. So it runs a second time, on a state that has the initial values. If both results
/// agree, those values do not matter.
/// </remarks>
[SuppressMessage("Design", "CA1031", Justification = "The application's code may throw anything.")]
internal sealed class SkippedValues<TState>(StateSerializer<TState> states, IOptions<TypeManifestOptions> manifest)
{
    private FieldInfo[] Fields => field ??= FindFields();

    public bool Exist => Fields.Length > 0;

    /// <summary>Checks the result of the first operation.</summary>
    /// <param name="repeat">Runs the operation on another state.</param>
    /// <exception cref="OperationRejectedException">The result must not be stored.</exception>
    public void CheckOperation(TState result, Func<TState, TState> repeat)
    {
        object? expected = null;
        try
        {
            expected = TryCreateComplete() is TState complete ? repeat(complete) : null;
        }
        catch (Exception)
        {
            // The result is judged alone.
        }

        Check(result, expected);
    }

    /// <summary>Checks an operation that has left the state missing. It may have refused something because a limit was 0.</summary>
    /// <param name="repeat">Runs the operation on a state, and returns its result for the caller.</param>
    /// <exception cref="OperationRejectedException">That result is wrong.</exception>
    public void CheckAnswer<TResult>(Func<TState, TResult> repeat)
    {
        try
        {
            if (!IsNumber(typeof(TResult)) || TryCreateComplete() is not TState complete)
                return;

            // An answer that differs from itself, such as a random number, shows nothing.
            var answer = repeat(states.CreateInitial());
            if (Equals(answer, repeat(complete)) || !Equals(answer, repeat(states.CreateInitial())))
                return;
        }
        catch (Exception)
        {
            // Nothing shows that the answer is wrong.
            return;
        }

        throw Rejection(Fields[0], "and the operation would give a wrong answer");
    }

    /// <summary>Runs the first update on the caller's scheduler, and checks its result.</summary>
    /// <exception cref="OperationRejectedException">The result must not be stored.</exception>
    public async Task<TState> UpdateAsync(TState initial, Func<TState, Task<TState>> update)
    {
        object? expected = null;
        try
        {
            expected = TryCreateComplete() is TState complete ? await update(complete).ConfigureAwait(true) : null;
        }
        catch (Exception)
        {
            // The result is judged alone.
        }

        var result = await update(initial).ConfigureAwait(true);
        Check(result, expected);
        return result;
    }

    /// <summary>Creates a missing state with the initial values. Its other members are 0 or null, as usual.</summary>
    /// <returns>Null if no constructor accepts placeholders for its required parameters.</returns>
    private object? TryCreateComplete()
    {
        var constructors = typeof(TState).GetConstructors().OrderBy(one => one.GetParameters().Length);
        if (constructors.Select(TryConstruct).FirstOrDefault(one => one is not null) is not { } constructed)
            return null;
        object complete = states.CreateInitial()!;
        foreach (var skipped in Fields)
            skipped.SetValue(complete, skipped.GetValue(constructed));
        return complete;
    }

    /// <param name="result">The result for the state without the initial values.</param>
    /// <param name="expected">The result for <see cref="TryCreateComplete"/>; null if there is none.</param>
    private void Check(object? result, object? expected)
    {
        if (result is null || Array.Find(Fields, skipped => IsWrong(skipped, result, expected)) is not { } wrong)
            return;
        throw Rejection(wrong, "and would be stored wrongly");
    }

    private static OperationRejectedException Rejection(FieldInfo skipped, string effect) => new(
        $"The state does not exist yet, and the constructor of {typeof(TState)} has a required parameter. So '{MemberNames.Plain(skipped.Name)}' "
        + $"has not got its initial value, {effect}. Nothing was written. Give each parameter a default, add a "
        + "constructor without parameters, or write the state before its first change.");

    private static bool IsWrong(FieldInfo skipped, object result, object? expected)
    {
        if (expected is null)
            return Lacks(skipped, result);
        return IsNumber(skipped.FieldType)
            ? !Equals(skipped.GetValue(result), skipped.GetValue(expected))
            : Lacks(skipped, result) && !Lacks(skipped, expected);
    }

    /// <summary>Other values than numbers are not compared, because a change may create an id or read a clock.</summary>
    private static bool IsNumber(Type declared)
    {
        var type = Nullable.GetUnderlyingType(declared) ?? declared;
        return type.IsPrimitive || type.IsEnum || type == typeof(decimal);
    }

    private static bool Lacks(FieldInfo member, object state) => Equals(member.GetValue(state), DefaultOf(member.FieldType));

    private static object? DefaultOf(Type type) =>
        type.IsValueType && Nullable.GetUnderlyingType(type) is null ? RuntimeHelpers.GetUninitializedObject(type) : null;

    private static object? TryConstruct(ConstructorInfo constructor)
    {
        try
        {
            return constructor.Invoke([.. constructor.GetParameters().Select(PlaceholderFor)]);
        }
        catch (Exception)
        {
            return null;
        }

        static object? PlaceholderFor(ParameterInfo parameter) =>
            parameter.IsOptional ? Type.Missing : parameter.ParameterType == typeof(string) ? "placeholder" : null;
    }

    private FieldInfo[] FindFields()
    {
        var type = typeof(TState);
        if (BinaryModels.ClassOf(type) is not { } stored || states.CreateInitial() is not { } initial
            || type.GetConstructors().Any(one => one.GetParameters().All(parameter => parameter.IsOptional)))
            return [];
        var names = SkippedInitializers.In(type, new(manifest.Value, formerNames: []));
        names.IntersectWith(stored.Members.Select(one => MemberNames.Loose(one.Declared!.Name)));
        return [.. OmittedFields.FieldsOf(type).Where(one => names.Contains(MemberNames.Loose(one.Name)) && Lacks(one, initial))];
    }
}

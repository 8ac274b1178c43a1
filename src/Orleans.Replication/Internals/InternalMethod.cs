using System.Reflection;
using Orleans.Serialization.Invocation;

namespace Orleans.Replication.Internals;

/// <summary>
/// A method of an internal grain interface of Orleans. Its parameters are found by their types, so they can change their
/// names and their order, and optional ones can be added. Immutable.
/// </summary>
internal sealed class InternalMethod
{
    private readonly Type[] _known;
    private readonly Type[] _parameters;

    private InternalMethod(MethodInfo info, Type[] known) =>
        (Info, _known, _parameters) = (info, known, Array.ConvertAll(info.GetParameters(), one => one.ParameterType));

    public MethodInfo Info { get; }

    /// <param name="known">
    /// The types of the parameters. Each must occur once, and all other parameters must be optional.
    /// </param>
    /// <returns>Null if there is no such method, or if it has an overload.</returns>
    public static InternalMethod? Find(Type? owner, string name, Type result, params Type[] known) =>
        owner?.GetMethods().Where(method => method.Name == name).ToList() is [var info]
        && info.ReturnType.IsAssignableTo(result)
        && info.GetParameters() is var all
        && known.All(type => all.Count(one => one.ParameterType == type) == 1)
        && all.All(one => one.IsOptional || known.Contains(one.ParameterType))
            ? new(info, known)
            : null;

    public int IndexOf(Type parameter) => Array.IndexOf(_parameters, parameter);

    public T Read<T>(IInvokable request) => (T)request.GetArgument(IndexOf(typeof(T)))!;

    /// <summary>Calls the method on an object directly, in this turn.</summary>
    /// <param name="values">In the order of the types that were passed to <see cref="Find"/>.</param>
    public object Invoke(object target, params object?[] values)
    {
        var arguments =
            Array.ConvertAll(_parameters, type => Array.IndexOf(_known, type) is >= 0 and var at ? values[at] : Type.Missing);
        return Info.Invoke(target, BindingFlags.DoNotWrapExceptions, binder: null, arguments, culture: null)!;
    }
}

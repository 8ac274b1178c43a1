using System.Collections.Concurrent;
using System.Reflection;
using System.Runtime.CompilerServices;

namespace Orleans.Replication.Methods;

/// <summary>The operations of one type of state. Thread-safe.</summary>
internal sealed class StateMethods
{
    private const BindingFlags Declared =
        BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.Instance | BindingFlags.Static | BindingFlags.DeclaredOnly;

    private readonly Dictionary<string, StateMethod> _byName = [];
    private readonly ConcurrentDictionary<MethodInfo, StateMethod?> _called = [];

    public StateMethods(Type state)
    {
        // An override comes before the method that it replaces, and inherits its attribute.
        var methods = TypeAndBases(state).SelectMany(type => type.GetMethods(Declared))
            .Where(method => Attribute.IsDefined(method, typeof(OperationAttribute)))
            .DistinctBy(StateMethod.IdentityOf);
        foreach (var namesakes in methods.GroupBy(
            method => method.GetCustomAttribute<OperationAttribute>()!.Name ?? method.Name))
        {
            All.AddRange(
                namesakes.Select(method => new StateMethod(state, method, namesakes.Key, isUnique: namesakes.Count() == 1)));
            _byName[namesakes.Key] = All[^1];
        }
    }

    public List<StateMethod> All { get; } = [];

    public static StateMethods Of<TState>() => Cache<TState>.Methods;

    public StateMethod? Find(string name) => _byName.GetValueOrDefault(name);

    public StateMethod? Find(MethodInfo called) => _called.GetOrAdd(
        called, static (called, all) => all.Find(method => method.Identity == StateMethod.IdentityOf(called)), All);

    private static IEnumerable<Type> TypeAndBases(Type type) =>
        type.IsInterface ? [type, .. type.GetInterfaces()] : type.BaseType is { } parent ? [type, .. TypeAndBases(parent)] : [];

    private static class Cache<TState>
    {
        public static readonly StateMethods Methods = new(typeof(TState));
    }
}

/// <summary>A method with <see cref="OperationAttribute"/>.</summary>
internal sealed class StateMethod
{
    private readonly MethodInfo _method;

    /// <summary>
    /// The type of the state in the <see cref="OperationResult{TState, TResult}"/> that it returns; null if it changes its object.
    /// </summary>
    private readonly Type? _returnedState;

    public StateMethod(Type state, MethodInfo method, string name, bool isUnique)
    {
        (_method, StateType, Name, ResultType) = (method, state, name, method.ReturnType);
        if (ResultType.IsGenericType && ResultType.GetGenericTypeDefinition() == typeof(OperationResult<,>))
        {
            _returnedState = ResultType.GenericTypeArguments[0];
            ResultType = ResultType.GenericTypeArguments[1];
        }

        Problem = FindProblem(isUnique) is { } problem ? $"The operation {state.Name}.{method.Name} {problem}." : null;
        Parameters = Problem is null
            ? Array.ConvertAll(method.GetParameters(), parameter => new MethodParameter(parameter)) : [];
        FreesSpace = method.IsDefined(typeof(FreesSpaceAttribute), inherit: false);
    }

    public Type StateType { get; }

    /// <summary>See <see cref="OperationAttribute.Name"/>.</summary>
    public string Name { get; }

    public Type ResultType { get; }

    public MethodParameter[] Parameters { get; }

    public bool FreesSpace { get; }

    /// <summary>Why the method cannot be an operation; null if it can.</summary>
    public string? Problem { get; }

    public (Type?, int) Identity => IdentityOf(_method);

    /// <summary>Unlike <see cref="MethodBase.Invoke(object, object[])"/>, it does not wrap the method's exceptions.</summary>
    private MethodInvoker Invoker => field ??= MethodInvoker.Create(_method);

    /// <summary>Is the same for a virtual method and its overrides, and for all type arguments of a generic method.</summary>
    public static (Type?, int) IdentityOf(MethodInfo method)
    {
        var first = method.GetBaseDefinition();
        return (first.DeclaringType, first.MetadataToken);
    }

    /// <summary><see cref="ValueTuple"/> means that the caller wants no result, so it fits every method.</summary>
    public bool Returns<TResult>() => typeof(TResult) == ResultType || typeof(TResult) == typeof(ValueTuple);

    public MethodParameter? FindParameter(string name)
    {
        foreach (var parameter in Parameters)
        {
            if (parameter.Name == name)
                return parameter;
        }

        return null;
    }

    public (object? State, object? Result) Invoke(object state, Span<object?> arguments)
    {
        var returned = Invoker.Invoke(state, arguments);
        return _returnedState is null ? (state, returned) : ((IOperationResult)returned!).Parts;
    }

    public override string ToString() => $"{StateType.Name}.{Name}";

    private string? FindProblem(bool isUnique)
    {
        if (!isUnique)
            return "shares its name with another operation. Rename it, or write [Operation(\"AnotherName\")]";
        if (_method.IsStatic || _method.IsGenericMethod)
            return "must not be static or generic";
        if (_method.IsDefined(typeof(StateMachineAttribute)) || ResultType.GetMember(nameof(Task.GetAwaiter)).Length > 0)
            return "must not be async, return a task or use yield. For a change that needs I/O, use UpdateAsync";
        if (_method.GetParameters().Append(_method.ReturnParameter).Any(IsReference))
            return "must not take or return a ref, an out or a span";
        var isRight = _returnedState is not null
            ? _returnedState == StateType
            : !HasState(ResultType) && !StateType.IsDefined(typeof(ImmutableAttribute), inherit: false);
        return isRight ? null
            : $"must return an OperationResult<{StateType.Name}, TResult>, or else change a state without [Immutable] and not "
                + "return it. A state that is returned in another way is not stored";

        static bool IsReference(ParameterInfo one) => one.ParameterType.IsByRef
            ? !one.IsIn || one.ParameterType.GetElementType()!.IsByRefLike
            : one.ParameterType.IsByRefLike;
    }

    private bool HasState(Type result) =>
        result == StateType || result == _method.DeclaringType
        || ((result.IsAssignableTo(typeof(ITuple)) || Nullable.GetUnderlyingType(result) is not null)
            && result.GenericTypeArguments.Any(HasState));
}

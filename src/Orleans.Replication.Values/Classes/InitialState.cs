using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using Orleans.Serialization.Activators;
using Orleans.Serialization.Serializers;

namespace Orleans.Replication.Serialization.Classes;

/// <summary>Decides how the value of a state that does not exist yet is created.</summary>
internal static class InitialState
{
    /// <summary>
    /// Returns what <c>new TState()</c> would do, if that compiles: a public constructor whose parameters are all
    /// optional runs, also of a struct. An activator that is registered for the type comes first.
    /// </summary>
    /// <remarks>Orleans creates any other class without a constructor. Strings, arrays and interfaces start as null.</remarks>
    public static Func<TState> FactoryOf<TState>(IActivatorProvider activators)
    {
        var type = typeof(TState);
        if (type.IsAbstract || type.IsArray || type == typeof(string))
            return () => default!;
        Func<TState> fallback = type.IsValueType ? () => default! : activators.GetActivator<TState>().Create;
        var constructor = type.GetConstructors().Where(one => one.GetParameters().All(parameter => parameter.IsOptional))
            .MinBy(one => one.GetParameters().Length);

        // Orleans' own activator calls the parameterless constructor of a class.
        return constructor is null || (constructor.GetParameters() is [] && !type.IsValueType)
            || activators.GetActivator<TState>().GetType().Assembly != typeof(IActivator<>).Assembly
                ? fallback
                : () => Construct(constructor, fallback);
    }

    [SuppressMessage(
        "Design", "CA1031", Justification = "A constructor may refuse its own defaults. Such a state must stay readable.")]
    private static TState Construct<TState>(ConstructorInfo constructor, Func<TState> fallback)
    {
        try
        {
            return (TState)constructor.Invoke([.. constructor.GetParameters().Select(_ => Type.Missing)]);
        }
        catch (Exception)
        {
            return fallback();
        }
    }
}

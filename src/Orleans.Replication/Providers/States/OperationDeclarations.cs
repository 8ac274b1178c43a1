using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Methods;

namespace Orleans.Replication.Providers.States;

/// <summary>Stops the start of a silo if the state of a grain class has a method that cannot be an operation.</summary>
internal sealed class OperationDeclarations(IOptions<GrainTypeOptions> grains) : IConfigurationValidator
{
    public void ValidateConfiguration()
    {
        var states =
            from grainClass in grains.Value.Classes
            from constructor in grainClass.GetConstructors()
            from parameter in constructor.GetParameters()
            let type = parameter.ParameterType
            where type.IsGenericType && type.GetGenericTypeDefinition() == typeof(IReplicatedState<>)
                && !type.ContainsGenericParameters
            select type.GenericTypeArguments[0];
        var problems = states.Distinct().SelectMany(state => new StateMethods(state).All)
            .Select(method => method.Problem).OfType<string>();
        if (string.Join(' ', problems.Distinct()) is { Length: > 0 } message)
            throw new ReplicationConfigurationException(message);
    }
}

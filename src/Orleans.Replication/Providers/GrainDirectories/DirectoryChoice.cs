using Microsoft.Extensions.DependencyInjection;
using Orleans.GrainDirectory;
using static Orleans.GrainDirectory.GrainDirectoryAttribute;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>The default grain directory of a silo. The numbers are stored in the membership table.</summary>
internal enum DefaultDirectory
{
    /// <summary>The application has wrapped the Raft directory, or has asked for it and then registered another.</summary>
    Unknown = 0,
    Raft = 1,
    Other = 2,
}

/// <summary>
/// Finds out which Raft directories a silo uses. It reads the registrations, because the silo's manifest needs the answer, and a
/// directory may need the manifest to be created.
/// </summary>
/// <remarks>Its answers are valid once the services are built. Until then, the application may register another directory.</remarks>
internal sealed class DirectoryChoice(IServiceCollection registrations)
{
    private readonly Dictionary<string, ServiceDescriptor> _requested = [];
    private ServiceDescriptor? _implied;
    private Func<IServiceProvider, bool>? _isWanted;

    /// <summary>Returns the object of these services, and adds it at the first call.</summary>
    public static DirectoryChoice Of(IServiceCollection services)
    {
        if (services.FirstOrDefault(service => service.ServiceType == typeof(DirectoryChoice)) is { } added)
            return (DirectoryChoice)added.ImplementationInstance!;
        var choice = new DirectoryChoice(services);
        services.AddSingleton(choice);
        return choice;
    }

    public bool IsRequested(string name) => _requested.ContainsKey(name);

    /// <summary>Notes that the application has just registered a Raft directory with this name.</summary>
    public void NoteRequested(string name) => _requested.Add(name, FindLast(name)!);

    /// <summary>Notes the registration of the <see cref="ImpliedDirectory"/>.</summary>
    public void NoteImplied(ServiceDescriptor directory, Func<IServiceProvider, bool> isWanted)
    {
        _implied = directory;
        _isWanted = isWanted;
    }

    /// <summary>True if the silo has the implied directory, and the application has neither declined it nor registered another.</summary>
    public bool UsesImplied(IServiceProvider services)
    {
        if (_implied is null || _isWanted is null)
            return false;

        // An application that wraps the directory removes its registration, and calls the factory itself.
        var isHidden = FindLast(DEFAULT_GRAIN_DIRECTORY) != _implied && registrations.Contains(_implied);
        return !isHidden && _isWanted(services);
    }

    public bool Uses(string name, IServiceProvider services) =>
        IsRequested(name) || (name == DEFAULT_GRAIN_DIRECTORY && UsesImplied(services));

    public bool UsesAny(IServiceProvider services) => _requested.Count > 0 || UsesImplied(services);

    public DefaultDirectory FindDefault(IServiceProvider services)
    {
        if (!Uses(DEFAULT_GRAIN_DIRECTORY, services))
            return DefaultDirectory.Other;
        var own = _requested.GetValueOrDefault(DEFAULT_GRAIN_DIRECTORY) ?? _implied;
        return FindLast(DEFAULT_GRAIN_DIRECTORY) == own ? DefaultDirectory.Raft : DefaultDirectory.Unknown;
    }

    private ServiceDescriptor? FindLast(string name) =>
        registrations.LastOrDefault(service => service.ServiceType == typeof(IGrainDirectory) && name.Equals(service.ServiceKey));
}

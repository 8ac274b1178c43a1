using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Replication.BinaryClasses.Classes;
using Orleans.Replication.Serialization.Contracts;
using Orleans.Serialization;
using Orleans.Serialization.Configuration;

namespace Orleans.Replication.BinaryClasses.Runs;

/// <summary>One build of an application: its classes, and serializers that know no others.</summary>
internal sealed class Build : IAsyncDisposable
{
    private readonly Assembly _classes;
    private readonly bool _isNext;
    private readonly ServiceProvider _services;

    private Build(Assembly classes, Assembly other, bool isNext)
    {
        _classes = classes;
        _isNext = isNext;

        // Orleans adds the serializers of all loaded assemblies.
        var services = new ServiceCollection().AddLogging().AddSerializer(serializer => serializer.AddAssembly(classes));
        foreach (var foreign in services.Where(service => service.ImplementationType?.Assembly == other).ToList())
            services.Remove(foreign);
        _services = services.BuildServiceProvider();
    }

    /// <summary>The classes that an abstract member may hold, apart from the edited ones.</summary>
    public Type[] CommonTypes => field ??= Array.FindAll(_classes.GetExportedTypes(), type =>
        type is { Namespace: "Classes", IsAbstract: false, IsGenericType: false } && !type.IsAssignableTo(Find("IEdited")));

    public TypeManifestOptions Manifest => _services.GetRequiredService<IOptions<TypeManifestOptions>>().Value;

    /// <summary>The generated serializers, by the names of their classes.</summary>
    private ILookup<string, Type> Codecs => field ??= Manifest
        .Serializers.Where(codec => codec.Assembly == _classes).ToLookup(codec => codec.Name.Replace("Codec_", ""));

    /// <summary>Returns the former build and the next one.</summary>
    public static async Task<Build[]> CompileAsync(ClassPair[] pairs)
    {
        var assemblies = await Task.WhenAll(
            Task.Run(() => ClassLibrary.Compile("Former", ClassSource.Print(pairs, isNext: false))),
            Task.Run(() => ClassLibrary.Compile("Next", ClassSource.Print(pairs, isNext: true))));
        return [new(assemblies[0], assemblies[1], isNext: false), new(assemblies[1], assemblies[0], isNext: true)];
    }

    public Type ClassOf(ClassPair pair) => Find(ClassSource.NameOf(pair, _isNext));

    public Member[] MembersOf(ClassPair pair) => _isNext ? pair.Next : pair.Former;

    /// <summary>Returns the store of the value that contains the class of a pair.</summary>
    public Store StoreOf(ClassPair pair)
    {
        var edited = ClassOf(pair);
        var holder = Find("Holder`1");
        var root = pair.Nesting switch
        {
            Nesting.Root => edited,
            Nesting.Member => holder.MakeGenericType(edited),
            Nesting.List => holder.MakeGenericType(typeof(List<>).MakeGenericType(edited)),
            Nesting.Dictionary => holder.MakeGenericType(typeof(Dictionary<,>).MakeGenericType(typeof(string), edited)),
            _ => holder.MakeGenericType(Find("IEdited[]")),
        };
        return (Store)Activator.CreateInstance(typeof(Store<>).MakeGenericType(root), _services)!;
    }

    /// <summary>Returns the state contract of a pair's value. It lacks the other pairs, which are subclasses of <c>IEdited</c> too.</summary>
    public ContractSet Describe(ClassPair pair)
    {
        var manifest = new TypeManifestOptions();
        manifest.Serializers.UnionWith(CommonTypes.Append(ClassOf(pair)).SelectMany(type => Codecs[type.Name]));
        var set = new ContractSet();
        var reader = ContractReader.ForBinary(set, new(manifest, []));
        var address = new StateAddress("grain", "state", "states");
        set.States[address] = new(address, reader.Format, reader.Naming, reader.Read(StoreOf(pair).Type));
        return set;
    }

    public ValueTask DisposeAsync() => _services.DisposeAsync();

    public override string ToString() => _classes.GetName().Name!;

    private Type Find(string name) => _classes.GetType($"Classes.{name}", throwOnError: true)!;
}

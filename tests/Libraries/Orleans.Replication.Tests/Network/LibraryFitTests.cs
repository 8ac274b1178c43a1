using System.Reflection;
using System.Reflection.Emit;
using System.Runtime.Loader;
using Orleans.Replication.Nethermind.Library;

namespace Orleans.Replication.Tests.Network;

/// <summary>A package runs with another version of its library than it was built with.</summary>
public sealed class LibraryFitTests
{
    [Fact]
    public void A_library_whose_interface_has_a_new_member_is_refused_with_advice()
    {
        var package = Build("Package", module =>
            module.DefineType("Channel", TypeAttributes.Public, null, [Load(hasNewMember: false).Channel]));

        LibraryFit.RequireTypesOf(Load(hasNewMember: false).Context.LoadFromStream(new MemoryStream(package)));
        var misfit = Load(hasNewMember: true).Context.LoadFromStream(new MemoryStream(package));
        var error = Assert.Throws<ReplicationConfigurationException>(() => LibraryFit.RequireTypesOf(misfit));

        Assert.Contains("b87fc19", error.Message, StringComparison.Ordinal);
        Assert.Contains("WritePooled", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_missing_method_gets_the_advice_and_other_errors_stay()
    {
        await Assert.ThrowsAsync<ReplicationConfigurationException>(
            () => LibraryFit.UseAsync(() => Task.FromException<bool>(new MissingMethodException())));
        Assert.Throws<IOException>(() => LibraryFit.Use<bool>(() => throw new IOException()));
    }

    private static (AssemblyLoadContext Context, Type Channel) Load(bool hasNewMember)
    {
        var library = Build("Library", module =>
        {
            var type = module.DefineType(
                "IChannel", TypeAttributes.Public | TypeAttributes.Interface | TypeAttributes.Abstract);
            if (hasNewMember)
                type.DefineMethod(
                    "WritePooled", MethodAttributes.Public | MethodAttributes.Abstract | MethodAttributes.Virtual);
            return type;
        });
        var context = new AssemblyLoadContext(name: null);
        return (context, context.LoadFromStream(new MemoryStream(library)).GetTypes().Single());
    }

    private static byte[] Build(string name, Func<ModuleBuilder, TypeBuilder> define)
    {
        var assembly = new PersistedAssemblyBuilder(new(name), typeof(object).Assembly);
        define(assembly.DefineDynamicModule(name)).CreateType();
        using var bytes = new MemoryStream();
        assembly.Save(bytes);
        return bytes.ToArray();
    }
}

using System.Text.RegularExpressions;
using System.Xml.Linq;
using Orleans.Replication.Raft.Tests.Architecture;

namespace Orleans.Replication.Tests.Architecture;

/// <summary>
/// Holds the arrows of the design: <c>Abstractions ← Orleans.Replication → Raft</c>, <c>Orleans.Replication → Libp2p</c>; Raft and Libp2p know
/// neither each other nor Orleans. <c>Orleans.Replication → Values → Abstractions</c>: the values know no group and no silo.
/// </summary>
public sealed class LayeringTests
{
    private static readonly string Root = PackageLayers.FindRepository();

    [Theory]
    [InlineData("Orleans.Replication.Abstractions", "Orleans.Replication.Analyzers")]
    [InlineData("Orleans.Replication.Libp2p", "")]
    [InlineData("Orleans.Replication.Raft", "")]
    [InlineData("Orleans.Replication.Values", "Orleans.Replication.Abstractions")]
    [InlineData(
        "Orleans.Replication", "Orleans.Replication.Abstractions,Orleans.Replication.Libp2p,Orleans.Replication.Raft,Orleans.Replication.Values")]
    [InlineData("Orleans.Replication.Raft.Libp2p", "Orleans.Replication.Libp2p,Orleans.Replication.Raft")]
    [InlineData("Orleans.Replication.AdoNet", "Orleans.Replication")]
    [InlineData("Orleans.Replication.AzureStorage", "Orleans.Replication")]
    [InlineData("Orleans.Replication.Redis", "Orleans.Replication")]
    [InlineData("Orleans.Replication.Dashboard", "Orleans.Replication")]
    [InlineData("Orleans.Replication.Cli", "Orleans.Replication")]
    [InlineData("Orleans.Replication.Journaling", "Orleans.Replication")]
    [InlineData("Orleans.Replication.Recipes", "Orleans.Replication,Orleans.Replication.Abstractions")]
    [InlineData("Orleans.Replication.S3", "Orleans.Replication")]
    [InlineData("Orleans.Replication.Testing", "Orleans.Replication")]
    public void Project_references_have_one_direction(string project, string allowed)
    {
        var references = References(project, "ProjectReference").Select(path => Path.GetFileNameWithoutExtension(path)!);
        Assert.Empty(references.Except(allowed.Split(',')));
    }

    [Theory]
    [InlineData("Orleans.Replication.Abstractions", "Microsoft.Orleans.Core.Abstractions,Microsoft.Orleans.Sdk")]
    [InlineData("Orleans.Replication.Libp2p", "")]
    [InlineData("Orleans.Replication.Raft", "")]
    [InlineData("Orleans.Replication.Raft.Libp2p", "")]
    public void Only_the_upper_layers_reference_Orleans(string project, string allowed)
    {
        var references = References(project, "PackageReference").Where(id => id.StartsWith("Microsoft.Orleans", StringComparison.Ordinal));
        Assert.Empty(references.Except(allowed.Split(',')));
    }

    [Fact]
    public void The_values_know_no_group_and_no_silo()
    {
        var used = SiloPackage.Values.GetReferencedAssemblies().Select(assembly => assembly.Name!).ToList();

        Assert.Equal(["Orleans.Replication.Abstractions"], used.Where(name => name.StartsWith("Orleans.Replication", StringComparison.Ordinal)));
        Assert.DoesNotContain(typeof(Silo).Assembly.GetName().Name, used);
    }

    /// <summary>The package lists only the dependencies of the project that it is made from.</summary>
    [Fact]
    public void The_silo_package_brings_each_package_that_the_values_need() => Assert.Empty(
        References("Orleans.Replication.Values", "PackageReference").Except(References("Orleans.Replication", "PackageReference")));

    [Theory]
    [InlineData("Compile")]
    [InlineData("Protobuf")]
    public void The_tool_compiles_no_file_of_another_project(string kind) =>
        Assert.DoesNotContain(References("Orleans.Replication.Cli", kind), path => path.Contains("..", StringComparison.Ordinal));

    /// <summary>On Windows, a plain rename or deletion fails while another program reads the file.</summary>
    [Fact]
    public void Files_are_renamed_and_deleted_only_by_the_classes_that_outlast_a_reader() => PackageLayers.AssertOnly(
        from file in Directory.EnumerateFiles(Path.Combine(Root, "src"), "*.cs", SearchOption.AllDirectories)
        where Regex.IsMatch(
            File.ReadAllText(file), @"\b(File|Directory)\.(Delete|Move|Replace)\(|\.Delete\(recursive|\.MoveTo\(")
        select Path.GetFileName(file),
        "HeldFiles.cs", "Renames.cs", "IdentityFile.cs");

    [Fact]
    public void Only_the_Raft_package_references_the_consensus_engine()
    {
        var users = Directory.EnumerateFiles(Path.Combine(Root, "src"), "*.csproj", SearchOption.AllDirectories)
            .Where(file => File.ReadAllText(file).Contains("DotNext", StringComparison.Ordinal) && !file.EndsWith("Raft.csproj", StringComparison.Ordinal));
        Assert.Empty(users);
    }

    /// <summary>The silos get no SQL engine, and the other commands of the tool do not load one.</summary>
    [Fact]
    public void Only_one_class_of_the_tool_uses_DuckDB() => PackageLayers.AssertOnly(
        from file in Directory.EnumerateFiles(Path.Combine(Root, "src"), "*.cs*", SearchOption.AllDirectories)
        where Path.GetExtension(file) is ".cs" or ".csproj" && !file.Split(Path.DirectorySeparatorChar).Contains("obj")
        where File.ReadAllText(file).Contains("DuckDB.NET", StringComparison.Ordinal)
        select Path.GetFileName(file),
        "Orleans.Replication.Cli.csproj", "SqlEngine.cs");

    [Fact]
    public void The_public_types_of_the_Raft_package_do_not_expose_the_consensus_engine_or_the_store()
    {
        var exposed =
            from type in typeof(Raft.RaftGroup).Assembly.GetExportedTypes()
            from member in type.GetMembers()
            from shown in Shown(member)
            where shown.Assembly.GetName().Name is { } name
                && (name.StartsWith("DotNext", StringComparison.Ordinal) || name.StartsWith("RocksDb", StringComparison.Ordinal))
            select $"{type}.{member.Name}: {shown}";
        Assert.Empty(exposed);
    }

    private static IEnumerable<Type> Shown(System.Reflection.MemberInfo member) => member switch
    {
        System.Reflection.MethodBase method => method.GetParameters().Select(p => p.ParameterType)
            .Append(method is System.Reflection.MethodInfo info ? info.ReturnType : typeof(void)),
        System.Reflection.PropertyInfo property => [property.PropertyType],
        System.Reflection.FieldInfo field => [field.FieldType],
        _ => [],
    };

    private static IEnumerable<string> References(string project, string kind) =>
        XDocument.Load(Path.Combine(Root, "src", project, project + ".csproj")).Descendants(kind).Select(e => e.Attribute("Include")!.Value);
}

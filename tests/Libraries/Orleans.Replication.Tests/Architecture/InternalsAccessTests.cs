using System.Reflection.Metadata;
using System.Reflection.PortableExecutable;
using System.Text.RegularExpressions;
using Orleans.Replication.Raft.Tests.Architecture;
using static Orleans.Replication.Raft.Tests.Architecture.PackageLayers;

namespace Orleans.Replication.Tests.Architecture;

/// <summary>
/// Only the folder <c>Internals</c> may use private or internal parts of Orleans and the host. The compiler refuses such a use,
/// so this test looks for the ways around it: reflection, the names and arguments of calls, and names of types in texts.
/// </summary>
public sealed partial class InternalsAccessTests
{
    private static readonly string Source = Path.Combine(FindRepository(), "src");

    /// <summary>The Raft package does not reference Orleans, and checks its own use of DotNext.</summary>
    private static readonly string[] Exempt =
        ["Orleans.Replication/Internals/", "Orleans.Replication.Values/Internals/", "Orleans.Replication.Raft/"];

    private static readonly HashSet<string> HiddenTypes = FindHiddenTypes();

    [Fact]
    public void Only_one_folder_uses_internal_parts() => AssertOnly(
        from file in Directory.EnumerateFiles(Source, "*.cs", SearchOption.AllDirectories)
        let path = Path.GetRelativePath(Source, file).Replace('\\', '/')
        where path.Split('/')[1] is not ("bin" or "obj")
            && !Exempt.Any(folder => path.StartsWith(folder, StringComparison.Ordinal))
        from use in FindUses(File.ReadAllText(file))
        select $"{Path.GetFileName(path)}: {use}",
        // The types of the application.
        "ReflectionExtensions.cs: NonPublic", "ReflectionExtensions.cs: nonPublic", "ReflectionExtensions.cs: GetField",
        "ReflectionExtensions.cs: ReflectionExtensions", "ReflectionExtensions.cs: OwnMembers", "ReflectionExtensions.cs: OwnField",
        "BinaryModels.cs: ReflectionExtensions", "BinaryModels.cs: OwnMembers", "BinaryModels.cs: GetMember", "BinaryModels.cs: GetProperty",
        "ClassModel.cs: ReflectionExtensions", "ClassModel.cs: GetMethod", "MemberNames.cs: OwnMembers", "Immutability.cs: OwnMembers",
        "JsonExtensions.cs: ReflectionExtensions", "JsonExtensions.cs: OwnMembers", "SkippedInitializers.cs: ReflectionExtensions",
        "JsonMember.cs: ReflectionExtensions", "JsonMember.cs: GetMember", "IdMembers.cs: OwnMembers", "IdMembers.cs: OwnField",
        "IdMembers.cs: GetProperty",
        "StackOrder.cs: ReflectionExtensions", "JsonFormat.cs: OwnMembers", "BinaryFormat.cs: OwnField",
        "StoredFormat.cs: ReflectionExtensions", "StoredFormat.cs: OwnMembers", "OmittedFields.cs: OwnMembers", "OmittedFields.cs: OwnField",
        "ObjectJson.cs: OwnField", "ObjectJson.cs: GetProperty", "PlainMembers.cs: ReflectionExtensions", "PlainMembers.cs: OwnMembers",
        "MarkedContracts.cs: OwnField", "UnknownModels.cs: ReflectionExtensions", "UnknownModels.cs: OwnMembers", "StoredFormat.cs: OwnField",
        "ValueComparison.Hidden.cs: UnsafeAccessor", "ValueComparison.Hidden.cs: OwnField", "PublicGetters.cs: OwnMembers",
        "StateMethod.cs: NonPublic", "MovedTypes.cs: GetType", "JsonProbe.cs: GetType", "FailureFilter.cs: GetType",
        // The code of the application.
        "ViewCode.cs: NonPublic", "SelectorCode.cs: GetMethod", "SelectorCode.cs: NonPublic",
        // The protected collection of a read-only view of .NET.
        "Comparers.cs: NonPublic",
        // Whether a grain overrides a protected method.
        "DeclaredContracts.cs: NonPublic",
        // Our own generic methods.
        "ReplicatedStateAttributeMapper.cs: GetMethod", "ReplicatedStateAttributeMapper.cs: "
        + "NonPublic", "StateStream.cs: NonPublic", "PlainShapes.cs: GetMethod",
        // Forwards any call, and does not look at its interface.
        "StreamSilo.cs: GetInterfaceType",
        // Public parts of optional packages: database drivers, Orleans' test host, Nethermind.Libp2p.
        "Drivers.cs: GetType", "Drivers.cs: GetField", "ReplicationHost.cs: GetType", "Stack.cs: GetMember");

    [Theory]
    [InlineData("""typeof(Silo).GetFields(BindingFlags.Instance | BindingFlags.NonPublic)""", "NonPublic")]
    [InlineData("""silo.GetType().GetRuntimeFields()""", "GetRuntimeFields")]
    [InlineData("""runtime.GetType().GetProperty("RuntimeClient")""", "GetProperty")]
    [InlineData("""[UnsafeAccessor(UnsafeAccessorKind.Field)] static extern ref int A(Silo silo);""", "UnsafeAccessor")]
    [InlineData("""call.Request.SetArgument(1, token)""", "SetArgument")]
    [InlineData("""call is { MethodName: "Deliver" }""", "MethodName")]
    [InlineData("""typeof(Silo).Assembly.GetType(name)""", "GetType")]
    [InlineData("""const string A = "Orleans.Streams.PubSubRendezvousGrain";""", "PubSubRendezvousGrain")]
    [InlineData("""type.Name == "GenericWebHostService" """, "GenericWebHostService")]
    [InlineData("""GrainType.Create("sys.svc.catalog")""", "sys.svc")]
    public void A_new_use_is_found(string code, string expected) => Assert.Equal([expected], FindUses(code));

    [Theory]
    [InlineData("""value.GetType().GetProperties() // Not NonPublic, and no "GenericWebHostService".""")]
    [InlineData("""target.GetType().Name == "AdoNetGrainStorage" """)]
    public void Public_parts_and_comments_are_allowed(string code) => Assert.Empty(FindUses(code));

    private static IEnumerable<string> FindUses(string source)
    {
        var code = TextOrComment().Replace(source, found => found.Value.StartsWith('/') ? "" : found.Value);
        var types = TextOrComment().Matches(code).SelectMany(text => TypeName().Matches(text.Value)).Select(name => name.Value);

        // A name that the file also uses as code is that of another type, which the compiler can see.
        types = types.Except(TypeName().Matches(TextOrComment().Replace(code, "")).Select(name => name.Value));
        return Access().Matches(code).Select(use => use.Value).Concat(types.Where(HiddenTypes.Contains)).Distinct();
    }

    /// <summary>The names of the internal types, unless a public type has the same name.</summary>
    private static HashSet<string> FindHiddenTypes()
    {
        var files = ((string)AppContext.GetData("TRUSTED_PLATFORM_ASSEMBLIES")!).Split(Path.PathSeparator)
            .Where(file => OrleansOrHost().IsMatch(Path.GetFileName(file)));
        var types = files.SelectMany(TypesIn).ToLookup(type => type.IsPublic, type => type.Name);
        return [.. types[false].Except(types[true])];

        static List<(string Name, bool IsPublic)> TypesIn(string file)
        {
            using var assembly = new PEReader(File.OpenRead(file));
            var metadata = assembly.GetMetadataReader();
            return [..
                from type in metadata.TypeDefinitions.Select(metadata.GetTypeDefinition)
                let visibility = type.Attributes & System.Reflection.TypeAttributes.VisibilityMask
                select (metadata.GetString(type.Name).Split('`')[0],
                    visibility is System.Reflection.TypeAttributes.Public or System.Reflection.TypeAttributes.NestedPublic)];
        }
    }

    [GeneratedRegex(@"^(Orleans\.(?!Replication)|Microsoft\.(Extensions|AspNetCore)\.Hosting)")]
    private static partial Regex OrleansOrHost();

    [GeneratedRegex("""
        //.*|'(?:\\.|[^'\\\n])'|"(?:\\.|[^"\\\n])*"
        """)]
    private static partial Regex TextOrComment();

    /// <summary>A name of two or more words. Single words, such as "Message", also occur in sentences.</summary>
    [GeneratedRegex(@"\b[A-Z]+[a-z0-9]+(?:[A-Z]+[a-z0-9]*)+\b")]
    private static partial Regex TypeName();

    [GeneratedRegex(
        """
        \b(?:NonPublic|nonPublic|UnsafeAccessor(?:Type)?|DynamicMethod|dynamic(?=[ )]) | ReflectionExtensions | OwnMembers | OwnField
        | GetRuntime(?:Field|Propert|Method)\w* | (?:Get)?Declared(?:Field|Propert|Method|Member|Constructor|NestedType)\w*
        | Get(?:Field|Property|Method|Member|NestedType|Interface|Type)(?=\((?!\)|nameof\())
        | [GS]etArgument | (?:Get)?(?:Method|Interface|Activity)Name | InterfaceMethod | ImplementationMethod | GetInterfaceType
        | sys\.svc)\b
        """,
        RegexOptions.IgnorePatternWhitespace)]
    private static partial Regex Access();
}

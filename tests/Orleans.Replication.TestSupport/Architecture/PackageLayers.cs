using System.Text.RegularExpressions;
using ArchUnitNET.Domain;
using ArchUnitNET.Domain.Dependencies;
using ArchUnitNET.Loader;

namespace Orleans.Replication.Raft.Tests.Architecture;

/// <summary>
/// Checks that the folders of a package form layers. A type belongs to the folder of its source file: public types share one
/// namespace, so the namespace alone does not show it. Each method returns the violations.
/// </summary>
internal sealed partial class PackageLayers
{
    /// <summary>The layer of the files that are in no folder.</summary>
    public const string Root = ".";

    private readonly string _package;
    private readonly string[] _layers;
    private readonly List<SourceFile> _files;

    /// <summary>The files that declare a type, by its full name. The file of the lowest layer is the first.</summary>
    private readonly ILookup<string, SourceFile> _parts;
    private readonly List<Use> _uses;

    /// <param name="layers">
    /// The folders, lowest first. A folder may use only those before it. A subfolder that is not listed belongs to its parent.
    /// "A/*" stands for all subfolders of A, which must not use each other.
    /// </param>
    public PackageLayers(System.Reflection.Assembly assembly, params string[] layers)
    {
        (_package, _layers) = (assembly.GetName().Name!, layers);
        var source = Path.Combine(FindRepository(), "src", _package);
        _files = [..
            from file in Directory.EnumerateFiles(source, "*", SearchOption.AllDirectories)
            let path = Path.GetRelativePath(source, file).Replace('\\', '/')
            where Path.GetExtension(path) is ".cs" or ".proto" && path.Split('/')[0] is not ("bin" or "obj")
            let folder = path.Contains('/', StringComparison.Ordinal) ? path[..path.LastIndexOf('/')] : Root
            orderby Rank(LayerOf(folder))
            select new SourceFile(path, folder, LayerOf(folder), File.ReadAllText(file))];
        _parts = _files.SelectMany(file => Declaration().Matches(file.Text), (file, type) => (File: file, Name: type.Groups["name"]))
            .ToLookup(part => $"{part.File.Namespace}.{part.Name}", part => part.File);

        _uses = [..
            from type in new ArchLoader().LoadAssembly(assembly).Build().Types
            where _parts.Contains(FullNameOf(type))
            from dependency in type.Dependencies
            let origin = (dependency as IMemberTypeDependency)?.OriginMember
            // For a record, the compiler generates this method from the members of all its parts.
            where origin?.Name.StartsWith("PrintMembers(", StringComparison.Ordinal) != true
            from target in dependency.TargetGenericArguments.Select(argument => argument.Type).Append(dependency.Target)
            where target is not GenericParameter
            let targetMember = (dependency as IMemberMemberDependency)?.TargetMember
            let memberName = target == dependency.Target ? targetMember?.Name : null
            select new Use(type, LayerOf(type, origin)!, target, LayerOf(target, targetMember), memberName)];
    }

    /// <summary>Fails for each violation that is not an exception, and for each exception that is no longer needed.</summary>
    public static void AssertOnly(IEnumerable<string> found, params string[] exceptions)
    {
        var violations = found.ToList();
        Assert.True(!violations.Except(exceptions).Any(), $"Not allowed:\n{string.Join('\n', violations.Except(exceptions))}");
        Assert.Empty(exceptions.Except(violations));
    }

    public static string FindRepository()
    {
        var folder = new DirectoryInfo(AppContext.BaseDirectory);
        while (!File.Exists(Path.Combine(folder.FullName, "Orleans.Replication.slnx")))
            folder = folder.Parent ?? throw new InvalidOperationException("The tests do not run below the repository.");
        return folder.FullName;
    }

    public IEnumerable<string> FoldersWithoutLayer() => _files.Select(file => file.Layer).Where(layer => Rank(layer) < 0).Distinct();

    /// <summary>The references in the compiled code that lead to a higher layer, or to one beside it, as "From -> To".</summary>
    /// <param name="within">Counts only the references from this folder to itself, with its subfolders.</param>
    public IEnumerable<string> UpwardReferences(string within = "") =>
        _uses.Where(use => use.ToLayer is not null && !MayUse(use.FromLayer, use.ToLayer))
            .Where(use => use.FromLayer.StartsWith(within, StringComparison.Ordinal)
                && use.ToLayer!.StartsWith(within, StringComparison.Ordinal))
            .Select(use => $"{NameOf(use.From)} -> {NameOf(use.To)}").Distinct().Order();

    /// <summary>The using lines that name such a layer. They also show the use of constants, which the compiler inlines.</summary>
    public IEnumerable<string> UpwardUsings() =>
        from file in _files
        from line in Regex.Matches(file.Text, $@"(?m)^(global )?using (?:static |\w+ = )?{Regex.Escape(_package)}\.([\w.]+)")
        where line.Groups[1].Success || !MayUse(file.Layer, LayerOf(line.Groups[2].Value.Replace('.', '/')))
        select $"{file.Path}: {line.Value}";

    /// <summary>The files with an internal type that has neither the namespace of its folder nor that of its layer.</summary>
    public IEnumerable<string> FilesInWrongNamespace() =>
        from file in _files
        where Declaration().Matches(file.Text).Any(type => type.Value.StartsWith("internal", StringComparison.Ordinal))
        where file.Namespace != NamespaceOf(file.Folder) && file.Namespace != NamespaceOf(file.Layer)
        select file.Path;

    /// <summary>The types outside of a folder that use a library.</summary>
    public IEnumerable<string> UsersOf(string library, string outside) =>
        _uses.Where(use => use.To.FullName.StartsWith(library + ".", StringComparison.Ordinal) && use.FromLayer != outside)
            .Select(use => NameOf(use.From)).Distinct().Order();

    /// <summary>The types that call one of these members, each given as "Type.get_Name" or "Type.Name".</summary>
    public IEnumerable<string> CallersOf(params string[] members) =>
        _uses.Where(use => members.Contains($"{NameOf(use.To)}.{use.ToMember?.Split('(')[0]}"))
            .Select(use => NameOf(use.From)).Distinct().Order();

    /// <summary>The name of the outermost type, without its type parameters.</summary>
    private static string FullNameOf(IType type) => type.FullName.Split('+', '/', '`', '[', '&')[0];

    private static string NameOf(IType type) => FullNameOf(type).Split('.')[^1];

    private static string? ParentOf(string folder) => folder.LastIndexOf('/') is var end and > 0 ? folder[..end] : null;

    private string NamespaceOf(string folder) => folder == Root ? _package : $"{_package}.{folder.Replace('/', '.')}";

    private bool MayUse(string from, string to) => from == to || Rank(to) < Rank(from);

    private int Rank(string layer) => Array.IndexOf(_layers, _layers.Contains(layer) ? layer : $"{ParentOf(layer)}/*");

    private string LayerOf(string folder) => Rank(folder) < 0 && ParentOf(folder) is { } parent ? LayerOf(parent) : folder;

    /// <summary>A member of a partial type belongs to the lowest layer that declares a member with its name.</summary>
    /// <returns>Null for a type of another package.</returns>
    private string? LayerOf(IType type, IMember? member)
    {
        var parts = _parts[FullNameOf(type)];
        if (member is null || !parts.Skip(1).Any())
            return parts.FirstOrDefault()?.Layer;
        var name = MemberName().Match(member.Name).Value;
        return (parts.FirstOrDefault(part => part.Members.Contains(name)) ?? parts.First()).Layer;
    }

    [GeneratedRegex(
        @"^(?:(?:public|internal)(?: [a-z]+)*? (?:delegate \S+|class|struct|interface|enum|record)|message|enum) (?<name>[A-Z]\w*)",
        RegexOptions.Multiline)]
    private static partial Regex Declaration();

    [GeneratedRegex(@"^    (?:public|internal|private) [^=\n]*? (?<name>[A-Z]\w*)(?:<[\w, ]+>)?(?:\(| =>| \{|\r?$)", RegexOptions.Multiline)]
    private static partial Regex MemberDeclaration();

    /// <summary>Finds the name from the source in a compiled name, such as "get_Name()".</summary>
    [GeneratedRegex(@"(?<=^<?(?:get_|set_)?)[A-Z]\w*")]
    private static partial Regex MemberName();

    [GeneratedRegex(@"^(?:namespace |option csharp_namespace = "")(?<name>[\w.]+)", RegexOptions.Multiline)]
    private static partial Regex NamespaceDeclaration();

    private sealed record SourceFile(string Path, string Folder, string Layer, string Text)
    {
        public string Namespace { get; } = NamespaceDeclaration().Match(Text).Groups["name"].Value;

        public HashSet<string> Members { get; } = [.. MemberDeclaration().Matches(Text).Select(member => member.Groups["name"].Value)];
    }

    private sealed record Use(IType From, string FromLayer, IType To, string? ToLayer, string? ToMember);
}

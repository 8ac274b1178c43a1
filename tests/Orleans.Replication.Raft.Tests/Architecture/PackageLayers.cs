using System.Text.RegularExpressions;
using ArchUnitNET.Domain;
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
    private readonly List<(string Path, string Folder, string Text)> _files;
    private readonly Dictionary<string, string> _folders = [];
    private readonly List<(string From, IType To)> _uses;

    /// <param name="layers">The folders, lowest first. A folder may use only those before it.</param>
    public PackageLayers(System.Reflection.Assembly assembly, params string[] layers)
    {
        (_package, _layers) = (assembly.GetName().Name!, layers);
        var source = Path.Combine(FindRepository(), "src", _package);
        _files = [..
            from file in Directory.EnumerateFiles(source, "*", SearchOption.AllDirectories)
            let path = Path.GetRelativePath(source, file).Replace('\\', '/')
            let folder = path.Contains('/', StringComparison.Ordinal) ? path.Split('/')[0] : Root
            where Path.GetExtension(path) is ".cs" or ".proto" && folder is not ("bin" or "obj")
            orderby Array.IndexOf(layers, folder)
            select (path, folder, File.ReadAllText(file))];

        // A partial type belongs to the lowest folder that has a part of it.
        foreach (var (_, folder, text) in _files)
        {
            foreach (Match type in Declaration().Matches(text))
                _folders.TryAdd(type.Groups["name"].Value, folder);
        }

        _uses = [..
            from type in new ArchLoader().LoadAssembly(assembly).Build().Types
            where IsOwn(type)
            from dependency in type.Dependencies
            from target in dependency.TargetGenericArguments.Select(argument => argument.Type).Append(dependency.Target)
            where target is not GenericParameter
            select (NameOf(type), target)];
    }

    public IEnumerable<string> FoldersWithoutLayer() => _files.Select(file => file.Folder).Except(_layers);

    /// <summary>The references in the compiled code that lead to a higher layer, as "From -> To".</summary>
    public IEnumerable<string> UpwardReferences() =>
        _uses.Where(use => IsOwn(use.To) && Rank(_folders[NameOf(use.To)]) > Rank(_folders[use.From]))
            .Select(use => $"{use.From} -> {NameOf(use.To)}").Distinct().Order();

    /// <summary>The using lines that name a higher layer. They also show the use of constants, which the compiler inlines.</summary>
    public IEnumerable<string> UpwardUsings() =>
        from file in _files
        from line in Regex.Matches(file.Text, $@"^(global )?using (?:static |\w+ = )?{Regex.Escape(_package)}\.(\w+)", RegexOptions.Multiline)
        where line.Groups[1].Success || Rank(line.Groups[2].Value) > Rank(file.Folder)
        select $"{file.Path}: {line.Value}";

    /// <summary>The files with an internal type that does not have the namespace of its folder.</summary>
    public IEnumerable<string> FilesInWrongNamespace() =>
        from file in _files
        where Declaration().Matches(file.Text).Any(type => type.Value.StartsWith("internal", StringComparison.Ordinal))
        where !file.Text.Contains($"namespace {_package}{(file.Folder == Root ? "" : "." + file.Folder)};", StringComparison.Ordinal)
        select file.Path;

    /// <summary>The types outside of a folder that use a library.</summary>
    public IEnumerable<string> UsersOf(string library, string outside) =>
        _uses.Where(use => use.To.FullName.StartsWith(library + ".", StringComparison.Ordinal) && _folders[use.From] != outside)
            .Select(use => use.From).Distinct().Order();

    private int Rank(string folder) => Array.IndexOf(_layers, folder);

    private bool IsOwn(IType type) => type.FullName.StartsWith(_package + ".", StringComparison.Ordinal) && _folders.ContainsKey(NameOf(type));

    /// <summary>The name of the outermost type, without its namespace and type parameters.</summary>
    private static string NameOf(IType type) => type.FullName.Split('+', '/', '`', '[', '&')[0].Split('.')[^1];

    private static string FindRepository()
    {
        var folder = new DirectoryInfo(AppContext.BaseDirectory);
        while (!File.Exists(Path.Combine(folder.FullName, "Orleans.Replication.slnx")))
            folder = folder.Parent ?? throw new InvalidOperationException("The tests do not run below the repository.");
        return folder.FullName;
    }

    [GeneratedRegex(
        @"^(?:(?:public|internal)(?: [a-z]+)*? (?:delegate \S+|class|struct|interface|enum|record)|message|enum) (?<name>[A-Z]\w*)",
        RegexOptions.Multiline)]
    private static partial Regex Declaration();
}

using System.Reflection;
using System.Runtime.Loader;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;

namespace Orleans.Replication.BinaryClasses.Classes;

/// <summary>Compiles the classes of a build into one assembly, with the serializers that Orleans generates.</summary>
internal static class ClassLibrary
{
    private static readonly Type Generator = Assembly.LoadFrom(Path.Combine(AppContext.BaseDirectory, "Orleans.CodeGenerator.dll"))
        .GetExportedTypes().Single(type => type.IsDefined(typeof(GeneratorAttribute)));

    private static readonly MetadataReference[] References =
    [
        .. ((string)AppContext.GetData("TRUSTED_PLATFORM_ASSEMBLIES")!).Split(Path.PathSeparator).Where(IsNeeded)
            .Select(path => MetadataReference.CreateFromFile(path)),
    ];

    public static Assembly Compile(string name, string[] sources)
    {
        var trees = sources.Select(source => CSharpSyntaxTree.ParseText(source));
        var options = new CSharpCompilationOptions(OutputKind.DynamicallyLinkedLibrary, nullableContextOptions: NullableContextOptions.Annotations);
        var classes = CSharpCompilation.Create(name, trees, References, options);
        CSharpGeneratorDriver.Create((IIncrementalGenerator)Activator.CreateInstance(Generator)!)
            .RunGeneratorsAndUpdateCompilation(classes, out var complete, out var diagnostics);
        using var image = new MemoryStream();
        var result = complete.Emit(image);
        if (diagnostics.Concat(result.Diagnostics).Where(one => one.Severity == DiagnosticSeverity.Error).ToList() is [var first, ..] errors)
            throw new InvalidOperationException($"A generated class is invalid:\n{string.Join('\n', errors.Take(5))}\n{first.Location.SourceTree}");
        image.Position = 0;
        return AssemblyLoadContext.Default.LoadFromStream(image);
    }

    private static bool IsNeeded(string path) => Path.GetFileName(path).Split('.')
        is ["System" or "Newtonsoft", ..] or ["Orleans", "Serialization", ..] or ["Microsoft", "Extensions", "Options" or "DependencyInjection", ..];
}

using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;

namespace Orleans.Replication.JsonClasses.Classes;

/// <summary>Compiles the classes into one assembly, which all writers and readers load.</summary>
internal static class ClassLibrary
{
    private const string Common = """
        global using System;
        global using System.Collections.Generic;
        global using System.Collections.Immutable;
        global using System.Collections.ObjectModel;
        global using System.ComponentModel;
        global using System.Linq;
        global using System.Runtime.Serialization;
        global using Newtonsoft.Json;
        global using Newtonsoft.Json.Converters;
        global using Newtonsoft.Json.Linq;
        global using Newtonsoft.Json.Serialization;
        global using Orleans;
        global using static Tools;
        using System.Collections;
        using System.Reflection;

        // Advances at each call, and gives the same times in each run.
        public static class Clock {
            public static int Seconds;
            public static int Next() => ++Seconds;
            public static DateTime Now => DateTime.UnixEpoch.AddSeconds(Next()); }

        public static class Tools {
            public static T Push<T>(this ICollection<T> items, T item) { items.Add(item); return item; }

            // An endless recursion of a converter must fail only its own class.
            public static void Guard() {
                if (new System.Diagnostics.StackTrace().FrameCount > 300)
                    throw new InsufficientExecutionStackException(); }

            // Has the effect of an object initializer, or of another argument for the constructor.
            public static void Initialize<TOwner, T>(TOwner owner, string name, T value) => typeof(TOwner)
                .GetField($"<{name}>k__BackingField", BindingFlags.Instance | BindingFlags.NonPublic)
                .SetValue(owner, value);

            public static string Show(params object?[] values) => string.Join(", ", values.Select(value => value switch {
                null => "null",
                string text => $"'{text}'",
                decimal amount => $"{amount:G29}",
                DateTime or DateTimeOffset => $"{value:O}",
                IDictionary entries => Show(entries.Keys, entries.Values),
                IEnumerable items => $"[{Show(items.Cast<object>().ToArray())}]",
                _ => value.ToString() })); }
        """;

    public static string[] Print(IEnumerable<StateClass> classes) =>
        [Common, Converters.Source, .. classes.Select(state => new ClassSource(state).ToString())];

    public static void Compile(string[] sources, string file)
    {
        var assemblies = (string)AppContext.GetData("TRUSTED_PLATFORM_ASSEMBLIES")!;
        var references = assemblies.Split(Path.PathSeparator).Where(IsNeeded)
            .Select(path => MetadataReference.CreateFromFile(path));
        var options = new CSharpCompilationOptions(
            OutputKind.DynamicallyLinkedLibrary, nullableContextOptions: NullableContextOptions.Annotations);
        var trees = sources.Select(source => CSharpSyntaxTree.ParseText(source));
        using var image = new MemoryStream();
        var result = CSharpCompilation.Create("Classes", trees, references, options).Emit(image);
        if (!result.Success)
        {
            var error = result.Diagnostics.First(diagnostic => diagnostic.Severity == DiagnosticSeverity.Error);
            throw new InvalidOperationException($"A generated class is invalid: {error}\n{error.Location.SourceTree}");
        }

        File.WriteAllBytes(file, image.ToArray());
    }

    private static bool IsNeeded(string path) => Path.GetFileName(path).Split('.')
        is ["System" or "Newtonsoft", ..] or ["Orleans", "Serialization", "Abstractions", _];
}

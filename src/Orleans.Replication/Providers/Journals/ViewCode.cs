using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.Reflection;
using System.Reflection.Emit;
using System.Runtime.CompilerServices;
using System.Security.Cryptography;
using System.Text;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Providers.Journals;

/// <summary>
/// Computes a digest of the code that builds a view from its events. It covers the methods <c>Apply</c> and
/// <c>TransitionState</c>, each method of the application that they can reach, and the fields and constructors of their classes.
/// </summary>
/// <remarks>
/// The digest has names in place of tokens, so an unrelated change of the assembly keeps it. In doubt it changes, which only
/// costs a replay. It runs no code of the application.
/// </remarks>
internal sealed class ViewCode
{
    private const BindingFlags Declared =
        BindingFlags.DeclaredOnly | BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.Instance | BindingFlags.Static;

    private static readonly ConcurrentDictionary<(Type Grain, Type View, Type Event), string> Known = [];

    private readonly HashSet<MemberInfo> _seen = [];
    private readonly Queue<MemberInfo> _open = [];
    private readonly SortedSet<string> _parts = new(StringComparer.Ordinal);

    /// <summary>The classes that can override a method: those in the assemblies of the grain, the view and the events.</summary>
    private readonly List<Type> _classes;

    private ViewCode(Type[] roots) =>
        _classes = [.. roots.Where(one => one.IsOfApplication).Select(root => root.Assembly).Distinct().SelectMany(TypesOf)];

    public static string DigestOf(Type grain, Type view, Type @event) =>
        Known.GetOrAdd((grain, view, @event), static key => new ViewCode([key.Grain, key.View, key.Event]).Compute(key.Grain, key.View));

    private static IEnumerable<Type> TypesOf(Assembly assembly)
    {
        try
        {
            return assembly.GetTypes();
        }
        catch (ReflectionTypeLoadException error)
        {
            return error.Types.OfType<Type>();
        }
    }

    private static IEnumerable<MethodInfo> MethodsOf(Type? type) => type is null ? [] : type.GetMethods(Declared).Concat(MethodsOf(type.BaseType));

    private static string NameOf(MemberInfo member) => $"{member.DeclaringType} {member}";

    private string Compute(Type grain, Type view)
    {
        Add([view, .. MethodsOf(view).Where(method => method.Name == "Apply")]);
        Add(MethodsOf(grain).Where(method => method.Name == "TransitionState"));
        while (_open.TryDequeue(out var member))
        {
            try
            {
                _parts.Add(member is Type type ? Describe(type) : Describe((MethodBase)member));
            }
            catch (Exception error) when (error is TypeLoadException or IOException or MissingMemberException or ArgumentException)
            {
                // For example, an optional assembly is missing.
                AddWhole(member.Module);
            }
        }

        return Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(string.Join('\n', _parts))).AsSpan(0, 8));
    }

    private void AddWhole(Module module) => _parts.Add($"{module.ModuleVersionId}");

    /// <summary>Adds definitions. A generic type could otherwise lead to new types without end.</summary>
    private void Add(IEnumerable<MemberInfo?> members)
    {
        foreach (var member in members)
        {
            if (member is Type { HasElementType: true } outer)
                Add([outer.GetElementType()]);
            else if (member is Type { IsConstructedGenericType: true } generic)
                Add([generic.GetGenericTypeDefinition(), .. generic.GenericTypeArguments]);
            else if (member is Type { IsGenericParameter: false, IsFunctionPointer: false } type && type.IsOfApplication)
                Open(type);
            else if (member is MethodBase { DeclaringType: { IsArray: false } owner } && owner.IsOfApplication)
                Open(member.Module.ResolveMethod(member.MetadataToken)!);
        }

        void Open(MemberInfo definition)
        {
            if (_seen.Add(definition))
                _open.Enqueue(definition);
        }
    }

    /// <summary>A collection calls <c>Equals</c> and the like by itself, and a serializer calls the constructors and setters.</summary>
    private string Describe(Type type)
    {
        var fields = type.GetFields(Declared).Where(field => !field.IsStatic || field.IsLiteral).ToList();
        var called = type.GetMethods(Declared).Where(method => method.IsVirtual || method.Name.StartsWith("set_", StringComparison.Ordinal));
        if (!typeof(IGrainBase).IsAssignableFrom(type) && !type.IsInterface)
            Add([type.BaseType, .. fields.Select(field => field.FieldType), .. type.GetConstructors(Declared), .. called]);
        var ids = type.GetMembers(Declared).Where(member => member.IsDefined(typeof(IdAttribute)))
            .Select(member => $"{member.Name} {member.GetCustomAttribute<IdAttribute>()!.Id}");
        var described = fields.Select(field => $"{field} {(field.IsLiteral ? field.GetRawConstantValue() : null)}");
        return $"{type} : {type.BaseType} {string.Join(", ", described.Concat(ids).Order(StringComparer.Ordinal))}";
    }

    private string Describe(MethodBase method)
    {
        Add(method.GetParameters().Select(parameter => parameter.ParameterType));
        Add([method.GetCustomAttribute<StateMachineAttribute>()?.StateMachineType]);
        if (method.IsVirtual)
        {
            var owner = method.DeclaringType!;
            var heirs = _classes.Where(type => owner.IsGenericType || owner.IsAssignableFrom(type));
            Add(heirs.SelectMany(type => type.GetMethods(Declared)).Where(other => other.IsVirtual && other.Name.Split('.')[^1] == method.Name
                && (!owner.IsGenericType || Derives(other.DeclaringType, owner))));
        }

        var steps = Instruction.Read(method).Select(step => $"{step.Name} {Describe(method, step.Code, step.Operand.Span)}");
        var caught = method.GetMethodBody()?.ExceptionHandlingClauses.Where(clause => clause.Flags == ExceptionHandlingClauseOptions.Clause);
        return $"{NameOf(method)} {string.Join(' ', steps)} {string.Join(' ', caught?.Select(clause => clause.CatchType) ?? [])}";

        static bool Derives(Type? type, Type definition) => type is not null
            && (type.GetInterfaces().Append(type).Any(one => one.IsGenericType && one.GetGenericTypeDefinition() == definition)
                || Derives(type.BaseType, definition));
    }

    private string Describe(MethodBase method, OpCode code, ReadOnlySpan<byte> operand)
    {
        if (code.OperandType == OperandType.InlineString)
            return method.Module.ResolveString(BinaryPrimitives.ReadInt32LittleEndian(operand));
        if (code.OperandType is not (OperandType.InlineField or OperandType.InlineMethod or OperandType.InlineTok or OperandType.InlineType))
            return Convert.ToHexString(operand);
        var member = method.Module.ResolveMember(
            BinaryPrimitives.ReadInt32LittleEndian(operand),
            method.DeclaringType!.GetGenericArguments(),
            method.IsGenericMethod ? method.GetGenericArguments() : null)!;

        // The target of a dynamic call or of reflection is not known here.
        if (member.DeclaringType?.Namespace is "Microsoft.CSharp.RuntimeBinder" or "System.Reflection")
            AddWhole(method.Module);

        // Constructors have the initial values of fields. The compiler names the field of a constant array by a hash of its items.
        if (member is FieldInfo { DeclaringType: { } owner } field && !owner.IsDefined(typeof(CompilerGeneratedAttribute)))
            Add(owner.GetConstructors(Declared).Where(constructor => constructor.IsStatic == field.IsStatic));
        Add([member, member is ConstructorInfo ? member.DeclaringType : null]);
        return NameOf(member);
    }
}

using System.Reflection;
using System.Reflection.Emit;
using Orleans.Replication.Providers.Journals;

namespace Orleans.Replication.Tests.Providers.Journals;

/// <summary>Each build is an assembly of its own, whose classes have the same names.</summary>
public sealed class ViewCodeTests
{
    public enum Edit
    {
        None,
        UnrelatedCode,
        NewField,
        InitialValue,
        Apply,
        Helper,
        Override,
        Transition,
    }

    [Theory]
    [InlineData(Edit.None, true), InlineData(Edit.UnrelatedCode, true)]
    [InlineData(Edit.NewField, false), InlineData(Edit.InitialValue, false), InlineData(Edit.Apply, false)]
    [InlineData(Edit.Helper, false), InlineData(Edit.Override, false), InlineData(Edit.Transition, false)]
    public void The_digest_changes_only_with_the_code_that_builds_the_view(Edit edit, bool isSame) =>
        Assert.Equal(isSame, DigestOf(Edit.None) == DigestOf(edit));

    private static string DigestOf(Edit edit)
    {
        const MethodAttributes Virtual = MethodAttributes.Public | MethodAttributes.Virtual;
        var build = new PersistedAssemblyBuilder(new("Ledgers"), typeof(object).Assembly);
        var module = build.DefineDynamicModule("Ledgers");
        var helpers = module.DefineType("Helpers", TypeAttributes.Public);

        // This shifts the tokens of all later methods and texts.
        if (edit == Edit.UnrelatedCode)
            Write(helpers.DefineMethod("Print", MethodAttributes.Static).GetILGenerator(), Edit.UnrelatedCode);
        var helper = helpers.DefineMethod("Round", MethodAttributes.Public | MethodAttributes.Static);
        Write(helper.GetILGenerator(), Edit.Helper);

        var @event = module.DefineType("Event", TypeAttributes.Public);
        var amount = @event.DefineMethod("Amount", Virtual | MethodAttributes.NewSlot);
        amount.GetILGenerator().Emit(OpCodes.Ret);
        var paid = module.DefineType("Paid", TypeAttributes.Public, @event);
        Write(paid.DefineMethod("Amount", Virtual).GetILGenerator(), Edit.Override);

        var view = module.DefineType("View", TypeAttributes.Public);
        if (edit == Edit.NewField)
            view.DefineField("Payments", typeof(int), FieldAttributes.Public);
        Write(view.DefineConstructor(MethodAttributes.Public, CallingConventions.Standard, []).GetILGenerator(), Edit.InitialValue);
        Write(view.DefineMethod("Show", MethodAttributes.Public).GetILGenerator(), Edit.UnrelatedCode);
        var apply = view.DefineMethod("Apply", MethodAttributes.Public, typeof(void), [@event]).GetILGenerator();
        apply.Emit(OpCodes.Call, helper);
        apply.Emit(OpCodes.Ldarg_1);
        apply.Emit(OpCodes.Callvirt, amount);
        Write(apply, Edit.Apply);

        var grain = module.DefineType("Ledger", TypeAttributes.Public);
        Write(grain.DefineMethod("TransitionState", MethodAttributes.Family).GetILGenerator(), Edit.Transition);
        foreach (var type in (TypeBuilder[])[helpers, @event, paid, view, grain])
            type.CreateType();
        using var file = new MemoryStream();
        build.Save(file);
        var loaded = Assembly.Load(file.ToArray());
        return ViewCode.DigestOf(loaded.GetType("Ledger")!, loaded.GetType("View")!, loaded.GetType("Event")!);

        void Write(ILGenerator code, Edit place)
        {
            code.Emit(OpCodes.Ldstr, $"{place} {edit == place}");
            code.Emit(OpCodes.Pop);
            code.Emit(OpCodes.Ret);
        }
    }
}

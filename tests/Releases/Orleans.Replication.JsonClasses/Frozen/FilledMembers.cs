// A copy from release 0.5.0. Never correct it: it shows what that release does.
using System.Collections;
using System.Collections.ObjectModel;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;

namespace Orleans.Replication.JsonClasses.Frozen;

/// <summary>
/// If a member of a new state has an object already, JSON fills that object. That repeats the initial items of a list, and
/// changes an object that all states share, such as <c>Money.Zero</c>. This class lets JSON create a new object there.
/// </summary>
internal sealed class FilledMembers(JsonProbe probe, JsonAdvice advice)
{
    /// <summary>Decides about an initial object of the application.</summary>
    /// <returns>False if JSON still fills it.</returns>
    public bool MarkObject(JsonMember member, JsonObjectContract inner, object initial, bool isShared, bool mayChange)
    {
        var parts = JsonMember.Of(inner).ToList();
        if (!isShared && !parts.Exists(part => part.IsParameter && !part.Property.Writable))
            return false;
        if (mayChange && probe.CanCreate(inner.CreatedType))
        {
            var read = parts.FindAll(part => part.Property.Writable || part.IsParameter);
            if (read.Count > 0)
                Replace(member, (owner, value) => !ReferenceEquals(member.ValueIn(owner), initial) || !AreEqual(read, initial, value));
            else
                parts.ForEach(advice.IsNotRead);
            return true;
        }

        foreach (var part in isShared ? parts : [])
        {
            var isWanted = part.Property.ShouldDeserialize;
            part.Property.ShouldDeserialize = owner => !ReferenceEquals(owner, initial) && isWanted?.Invoke(owner) != false;
        }

        if (mayChange)
            advice.CannotCreate(member);
        else
            advice.IsNotRead(member);
        return true;
    }

    /// <returns>False if JSON cannot fill the initial value, such as a text or an array.</returns>
    public bool MarkCollection(JsonMember member, object initial, bool isShared, bool mayChange)
    {
        var type = initial.GetType();
        if (initial is Array or IList { IsReadOnly: true } or IDictionary { IsReadOnly: true }
            || type.Namespace == "System.Collections.Immutable" || !type.GetInterfaces().Any(one => Is(one, typeof(ICollection<>))))
            return false;

        // A new set or dictionary would lack its comparer, and the entries that a later build adds.
        var hasItems = ((IEnumerable)initial).Cast<object>().Any();
        if (mayChange && (isShared || (hasItems && Is(type, typeof(List<>)))))
            Replace(member, (_, _) => true);
        else if (hasItems)
            advice.KeepsInitialItems(member);
        return true;
    }

    /// <summary>
    /// JSON also fills what a getter returns, as in <c>Tier => Points > 10 ? Tier.Gold : Tier.Basic</c>. Unless that is
    /// the state's own object, the stored one is read into a new object, because other members may refer to it.
    /// </summary>
    public void MarkGetter(JsonMember member, object blank, object? twin)
    {
        if (member.Type.IsValueType || member.Property.Converter is not null || probe.FindClass(member.Type) is not { } inner
            || !probe.CanCreate(member.Type) || JsonMember.Of(inner).Where(part => part.Property.Writable).ToList() is not [_, ..] parts)
            return;
        var mayBeShared = member.ValueIn(blank) is { } initial
            ? ReferenceEquals(initial, member.ValueIn(twin))
            : parts.Exists(part => part.HasPrivateSetter);
        if (!mayBeShared)
            return;
        member.Property.ValueProvider = new Setting(member.Property.ValueProvider!, (_, _) => false);
        member.Property.ShouldDeserialize = owner => member.ValueIn(owner) is not null;
        (member.Property.ObjectCreationHandling, member.Property.Writable) = (ObjectCreationHandling.Replace, true);
    }

    /// <summary>
    /// Leaves a private setter unread, as Orleans does, where reading would do harm: JSON cannot create its value or its
    /// class, or it holds a view of another member.
    /// </summary>
    public void MarkPrivateSetter(JsonMember member, object? blank, object? twin)
    {
        if (!probe.CanCreate(member.Owner.CreatedType) || (member.Property.Converter is null && !probe.CanCreate(member.Type)))
        {
            member.Property.Writable = false;
            advice.CannotCreate(member);
        }
        else if (member.ValueIn(blank) is { } view && !ReferenceEquals(view, member.ValueIn(twin))
            && (Is(view.GetType(), typeof(ReadOnlyCollection<>)) || Is(view.GetType(), typeof(ReadOnlyDictionary<,>))))
        {
            member.Property.Writable = false;
        }
    }

    private static bool Is(Type type, Type definition) => type.IsGenericType && type.GetGenericTypeDefinition() == definition;

    private static bool AreEqual(List<JsonMember> parts, object one, object? other) =>
        one.GetType() == other?.GetType() && parts.TrueForAll(part => Equals(part.ValueIn(one), part.ValueIn(other)));

    /// <param name="isNew">False for a copy of a shared object. That one stays, because programs compare its reference.</param>
    private void Replace(JsonMember member, Func<object, object?, bool> isNew)
    {
        member.Property.ValueProvider = new Setting(member.Property.ValueProvider!, isNew);
        member.Property.ObjectCreationHandling ??= ObjectCreationHandling.Replace;
        advice.NeedsContracts(member, "ObjectCreationHandling = ObjectCreationHandling.Replace");
    }

    private sealed class Setting(IValueProvider member, Func<object, object?, bool> isWanted) : IValueProvider
    {
        public object? GetValue(object target) => member.GetValue(target);

        public void SetValue(object target, object? value)
        {
            if (isWanted(target, value))
                member.SetValue(target, value);
        }
    }
}

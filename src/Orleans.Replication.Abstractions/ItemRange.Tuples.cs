namespace Orleans.Replication;

// StartsWith and Within, for each length of a tuple and each number of given parts.
public static partial class ItemRange
{
    /// <summary>All pairs with this first part.</summary>
    public static ItemRange<(T1, T2)> StartsWith<T1, T2>(T1 first) =>
        ItemRange<(T1, T2)>.Of(KeyCodec.EncodePart(first));

    /// <summary>
    /// All pairs with this first part, whose second part is in a range. <c>Within(customer, ItemRange.From(day))</c> ends
    /// with that customer, while <c>From((customer, day))</c> goes on to all later ones.
    /// </summary>
    public static ItemRange<(T1, T2)> Within<T1, T2>(T1 first, ItemRange<T2> second) =>
        second.Behind<(T1, T2)>(KeyCodec.EncodePart(first));

    /// <summary>All triples with this first part.</summary>
    public static ItemRange<(T1, T2, T3)> StartsWith<T1, T2, T3>(T1 first) =>
        ItemRange<(T1, T2, T3)>.Of(KeyCodec.EncodePart(first));

    /// <summary>All triples with this first part, whose second part is in a range.</summary>
    public static ItemRange<(T1, T2, T3)> Within<T1, T2, T3>(T1 first, ItemRange<T2> second) =>
        second.Behind<(T1, T2, T3)>(KeyCodec.EncodePart(first));

    /// <summary>All triples with these first two parts.</summary>
    public static ItemRange<(T1, T2, T3)> StartsWith<T1, T2, T3>(T1 first, T2 second) =>
        ItemRange<(T1, T2, T3)>.Of(KeyCodec.EncodePart((first, second)));

    /// <summary>All triples with these first two parts, whose third part is in a range.</summary>
    public static ItemRange<(T1, T2, T3)> Within<T1, T2, T3>(T1 first, T2 second, ItemRange<T3> third) =>
        third.Behind<(T1, T2, T3)>(KeyCodec.EncodePart((first, second)));

    /// <summary>All tuples of four parts with this first part.</summary>
    public static ItemRange<(T1, T2, T3, T4)> StartsWith<T1, T2, T3, T4>(T1 first) =>
        ItemRange<(T1, T2, T3, T4)>.Of(KeyCodec.EncodePart(first));

    /// <summary>All tuples of four parts with this first part, whose second part is in a range.</summary>
    public static ItemRange<(T1, T2, T3, T4)> Within<T1, T2, T3, T4>(T1 first, ItemRange<T2> second) =>
        second.Behind<(T1, T2, T3, T4)>(KeyCodec.EncodePart(first));

    /// <summary>All tuples of four parts with these first two parts.</summary>
    public static ItemRange<(T1, T2, T3, T4)> StartsWith<T1, T2, T3, T4>(T1 first, T2 second) =>
        ItemRange<(T1, T2, T3, T4)>.Of(KeyCodec.EncodePart((first, second)));

    /// <summary>All tuples of four parts with these first two parts, whose third part is in a range.</summary>
    public static ItemRange<(T1, T2, T3, T4)> Within<T1, T2, T3, T4>(T1 first, T2 second, ItemRange<T3> third) =>
        third.Behind<(T1, T2, T3, T4)>(KeyCodec.EncodePart((first, second)));

    /// <summary>All tuples of four parts with these first three parts.</summary>
    public static ItemRange<(T1, T2, T3, T4)> StartsWith<T1, T2, T3, T4>(T1 first, T2 second, T3 third) =>
        ItemRange<(T1, T2, T3, T4)>.Of(KeyCodec.EncodePart((first, second, third)));

    /// <summary>All tuples of four parts with these first three parts, whose fourth part is in a range.</summary>
    public static ItemRange<(T1, T2, T3, T4)> Within<T1, T2, T3, T4>(T1 first, T2 second, T3 third, ItemRange<T4> fourth) =>
        fourth.Behind<(T1, T2, T3, T4)>(KeyCodec.EncodePart((first, second, third)));

    /// <summary>All tuples of five parts with this first part.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5)> StartsWith<T1, T2, T3, T4, T5>(T1 first) =>
        ItemRange<(T1, T2, T3, T4, T5)>.Of(KeyCodec.EncodePart(first));

    /// <summary>All tuples of five parts with this first part, whose second part is in a range.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5)> Within<T1, T2, T3, T4, T5>(T1 first, ItemRange<T2> second) =>
        second.Behind<(T1, T2, T3, T4, T5)>(KeyCodec.EncodePart(first));

    /// <summary>All tuples of five parts with these first two parts.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5)> StartsWith<T1, T2, T3, T4, T5>(T1 first, T2 second) =>
        ItemRange<(T1, T2, T3, T4, T5)>.Of(KeyCodec.EncodePart((first, second)));

    /// <summary>All tuples of five parts with these first two parts, whose third part is in a range.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5)> Within<T1, T2, T3, T4, T5>(T1 first, T2 second, ItemRange<T3> third) =>
        third.Behind<(T1, T2, T3, T4, T5)>(KeyCodec.EncodePart((first, second)));

    /// <summary>All tuples of five parts with these first three parts.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5)> StartsWith<T1, T2, T3, T4, T5>(T1 first, T2 second, T3 third) =>
        ItemRange<(T1, T2, T3, T4, T5)>.Of(KeyCodec.EncodePart((first, second, third)));

    /// <summary>All tuples of five parts with these first three parts, whose fourth part is in a range.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5)> Within<T1, T2, T3, T4, T5>(T1 first, T2 second, T3 third, ItemRange<T4> fourth) =>
        fourth.Behind<(T1, T2, T3, T4, T5)>(KeyCodec.EncodePart((first, second, third)));

    /// <summary>All tuples of five parts with these first four parts.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5)> StartsWith<T1, T2, T3, T4, T5>(T1 first, T2 second, T3 third, T4 fourth) =>
        ItemRange<(T1, T2, T3, T4, T5)>.Of(KeyCodec.EncodePart((first, second, third, fourth)));

    /// <summary>All tuples of five parts with these first four parts, whose fifth part is in a range.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5)> Within<T1, T2, T3, T4, T5>(
        T1 first, T2 second, T3 third, T4 fourth, ItemRange<T5> fifth) =>
        fifth.Behind<(T1, T2, T3, T4, T5)>(KeyCodec.EncodePart((first, second, third, fourth)));

    /// <summary>All tuples of six parts with this first part.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5, T6)> StartsWith<T1, T2, T3, T4, T5, T6>(T1 first) =>
        ItemRange<(T1, T2, T3, T4, T5, T6)>.Of(KeyCodec.EncodePart(first));

    /// <summary>All tuples of six parts with this first part, whose second part is in a range.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5, T6)> Within<T1, T2, T3, T4, T5, T6>(T1 first, ItemRange<T2> second) =>
        second.Behind<(T1, T2, T3, T4, T5, T6)>(KeyCodec.EncodePart(first));

    /// <summary>All tuples of six parts with these first two parts.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5, T6)> StartsWith<T1, T2, T3, T4, T5, T6>(T1 first, T2 second) =>
        ItemRange<(T1, T2, T3, T4, T5, T6)>.Of(KeyCodec.EncodePart((first, second)));

    /// <summary>All tuples of six parts with these first two parts, whose third part is in a range.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5, T6)> Within<T1, T2, T3, T4, T5, T6>(T1 first, T2 second, ItemRange<T3> third) =>
        third.Behind<(T1, T2, T3, T4, T5, T6)>(KeyCodec.EncodePart((first, second)));

    /// <summary>All tuples of six parts with these first three parts.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5, T6)> StartsWith<T1, T2, T3, T4, T5, T6>(T1 first, T2 second, T3 third) =>
        ItemRange<(T1, T2, T3, T4, T5, T6)>.Of(KeyCodec.EncodePart((first, second, third)));

    /// <summary>All tuples of six parts with these first three parts, whose fourth part is in a range.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5, T6)> Within<T1, T2, T3, T4, T5, T6>(T1 first, T2 second, T3 third, ItemRange<T4> fourth) =>
        fourth.Behind<(T1, T2, T3, T4, T5, T6)>(KeyCodec.EncodePart((first, second, third)));

    /// <summary>All tuples of six parts with these first four parts.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5, T6)> StartsWith<T1, T2, T3, T4, T5, T6>(T1 first, T2 second, T3 third, T4 fourth) =>
        ItemRange<(T1, T2, T3, T4, T5, T6)>.Of(KeyCodec.EncodePart((first, second, third, fourth)));

    /// <summary>All tuples of six parts with these first four parts, whose fifth part is in a range.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5, T6)> Within<T1, T2, T3, T4, T5, T6>(
        T1 first, T2 second, T3 third, T4 fourth, ItemRange<T5> fifth) =>
        fifth.Behind<(T1, T2, T3, T4, T5, T6)>(KeyCodec.EncodePart((first, second, third, fourth)));

    /// <summary>All tuples of six parts with these first five parts.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5, T6)> StartsWith<T1, T2, T3, T4, T5, T6>(
        T1 first, T2 second, T3 third, T4 fourth, T5 fifth) =>
        ItemRange<(T1, T2, T3, T4, T5, T6)>.Of(KeyCodec.EncodePart((first, second, third, fourth, fifth)));

    /// <summary>All tuples of six parts with these first five parts, whose sixth part is in a range.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5, T6)> Within<T1, T2, T3, T4, T5, T6>(
        T1 first, T2 second, T3 third, T4 fourth, T5 fifth, ItemRange<T6> sixth) =>
        sixth.Behind<(T1, T2, T3, T4, T5, T6)>(KeyCodec.EncodePart((first, second, third, fourth, fifth)));

    /// <summary>All tuples of seven parts with this first part.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5, T6, T7)> StartsWith<T1, T2, T3, T4, T5, T6, T7>(T1 first) =>
        ItemRange<(T1, T2, T3, T4, T5, T6, T7)>.Of(KeyCodec.EncodePart(first));

    /// <summary>All tuples of seven parts with this first part, whose second part is in a range.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5, T6, T7)> Within<T1, T2, T3, T4, T5, T6, T7>(T1 first, ItemRange<T2> second) =>
        second.Behind<(T1, T2, T3, T4, T5, T6, T7)>(KeyCodec.EncodePart(first));

    /// <summary>All tuples of seven parts with these first two parts.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5, T6, T7)> StartsWith<T1, T2, T3, T4, T5, T6, T7>(T1 first, T2 second) =>
        ItemRange<(T1, T2, T3, T4, T5, T6, T7)>.Of(KeyCodec.EncodePart((first, second)));

    /// <summary>All tuples of seven parts with these first two parts, whose third part is in a range.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5, T6, T7)> Within<T1, T2, T3, T4, T5, T6, T7>(T1 first, T2 second, ItemRange<T3> third) =>
        third.Behind<(T1, T2, T3, T4, T5, T6, T7)>(KeyCodec.EncodePart((first, second)));

    /// <summary>All tuples of seven parts with these first three parts.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5, T6, T7)> StartsWith<T1, T2, T3, T4, T5, T6, T7>(T1 first, T2 second, T3 third) =>
        ItemRange<(T1, T2, T3, T4, T5, T6, T7)>.Of(KeyCodec.EncodePart((first, second, third)));

    /// <summary>All tuples of seven parts with these first three parts, whose fourth part is in a range.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5, T6, T7)> Within<T1, T2, T3, T4, T5, T6, T7>(
        T1 first, T2 second, T3 third, ItemRange<T4> fourth) =>
        fourth.Behind<(T1, T2, T3, T4, T5, T6, T7)>(KeyCodec.EncodePart((first, second, third)));

    /// <summary>All tuples of seven parts with these first four parts.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5, T6, T7)> StartsWith<T1, T2, T3, T4, T5, T6, T7>(
        T1 first, T2 second, T3 third, T4 fourth) =>
        ItemRange<(T1, T2, T3, T4, T5, T6, T7)>.Of(KeyCodec.EncodePart((first, second, third, fourth)));

    /// <summary>All tuples of seven parts with these first four parts, whose fifth part is in a range.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5, T6, T7)> Within<T1, T2, T3, T4, T5, T6, T7>(
        T1 first, T2 second, T3 third, T4 fourth, ItemRange<T5> fifth) =>
        fifth.Behind<(T1, T2, T3, T4, T5, T6, T7)>(KeyCodec.EncodePart((first, second, third, fourth)));

    /// <summary>All tuples of seven parts with these first five parts.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5, T6, T7)> StartsWith<T1, T2, T3, T4, T5, T6, T7>(
        T1 first, T2 second, T3 third, T4 fourth, T5 fifth) =>
        ItemRange<(T1, T2, T3, T4, T5, T6, T7)>.Of(KeyCodec.EncodePart((first, second, third, fourth, fifth)));

    /// <summary>All tuples of seven parts with these first five parts, whose sixth part is in a range.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5, T6, T7)> Within<T1, T2, T3, T4, T5, T6, T7>(
        T1 first, T2 second, T3 third, T4 fourth, T5 fifth, ItemRange<T6> sixth) =>
        sixth.Behind<(T1, T2, T3, T4, T5, T6, T7)>(KeyCodec.EncodePart((first, second, third, fourth, fifth)));

    /// <summary>All tuples of seven parts with these first six parts.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5, T6, T7)> StartsWith<T1, T2, T3, T4, T5, T6, T7>(
        T1 first, T2 second, T3 third, T4 fourth, T5 fifth, T6 sixth) =>
        ItemRange<(T1, T2, T3, T4, T5, T6, T7)>.Of(KeyCodec.EncodePart((first, second, third, fourth, fifth, sixth)));

    /// <summary>All tuples of seven parts with these first six parts, whose seventh part is in a range.</summary>
    public static ItemRange<(T1, T2, T3, T4, T5, T6, T7)> Within<T1, T2, T3, T4, T5, T6, T7>(
        T1 first, T2 second, T3 third, T4 fourth, T5 fifth, T6 sixth, ItemRange<T7> seventh) =>
        seventh.Behind<(T1, T2, T3, T4, T5, T6, T7)>(KeyCodec.EncodePart((first, second, third, fourth, fifth, sixth)));
}

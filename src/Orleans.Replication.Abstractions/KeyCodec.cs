using System.Globalization;
using System.Numerics;
using System.Runtime.CompilerServices;

namespace Orleans.Replication;

/// <summary>
/// Encodes the keys of dictionaries so that their bytes sort like the keys. No encoded key is the start of another one. So the
/// parts of a tuple can follow each other, and inverted bytes have the opposite order. The bytes and the names are stored: do not
/// change them.
/// </summary>
/// <param name="name">Names the encoding. Types with the same name can read the same dictionary.</param>
internal abstract class KeyCodec(string name)
{
    /// <summary>Maximum bytes of an encoded key.</summary>
    public const int MaxBytes = 4 << 10;

    private const string Supported = "string, bool, the integer types up to 64 bits, enums, decimal, float, double, Guid, "
        + "DateTime, DateTimeOffset, DateOnly, TimeOnly, TimeSpan, Descending<T>, and tuples of 2 to 7 of these. "
        + "Of a typed id, use its value";

    private const ulong Sign = 1UL << 63;

    private static readonly CultureInfo Invariant = CultureInfo.InvariantCulture;

    /// <summary>A codec for each name that has no parts.</summary>
    private static readonly Dictionary<string, KeyCodec> Simple = new[]
    {
        typeof(string), typeof(bool), typeof(ulong), typeof(long), typeof(double), typeof(DateTime), typeof(DateOnly),
        typeof(TimeOnly), typeof(TimeSpan), typeof(Guid), typeof(float), typeof(decimal),
    }.Select(Of).SelectMany(codec => new[] { codec, new Optional(codec) }).ToDictionary(codec => codec.Name);

    public string Name => name;

    /// <exception cref="ReplicationConfigurationException">The type is not supported.</exception>
    public static KeyCodec Of<TKey>() => Cache<TKey>.Codec ??= Of(typeof(TKey));

    /// <summary>Encodes the key of a dictionary.</summary>
    /// <exception cref="ArgumentException">The key or a part of it is null or NaN, or the key is too long.</exception>
    public static byte[] Encode<TKey>(TKey key) => Encode(key, allowsNull: false);

    /// <summary>Encodes the key of an index, or a bound of a range. Its parts may be null.</summary>
    /// <exception cref="ArgumentException">The key is null, or too long, or a part of it is NaN.</exception>
    public static byte[] EncodeWithNulls<TKey>(TKey key) => Encode(key, allowsNull: key is not null);

    /// <summary>Encodes the first part of a tuple, which may be null.</summary>
    public static byte[] EncodePart<TPart>(TPart part) => Encode(part, allowsNull: true);

    /// <exception cref="ReplicationConfigurationException">The bytes are not a key of this type.</exception>
    public static TKey Decode<TKey>(ReadOnlySpan<byte> key)
    {
        try
        {
            var reader = new Reader(key);
            return (TKey)Of<TKey>().Read(ref reader)!;
        }
        catch (Exception error) when (error is OverflowException or ArgumentException)
        {
            throw new ReplicationConfigurationException(
                $"A stored key of a dictionary cannot be read as {typeof(TKey)}: {error.Message} Use the type that wrote it.", error);
        }
    }

    /// <summary>True if the bytes are a whole key of this type, followed by more bytes.</summary>
    public static bool IsLongerThanKey<TKey>(ReadOnlySpan<byte> bytes)
    {
        try
        {
            var reader = new Reader(bytes);
            Of<TKey>().Read(ref reader);
            return !reader.IsEnd;
        }
        catch (ArgumentException)
        {
            // The bytes are only the first parts of a tuple.
            return false;
        }
    }

    /// <summary>Decodes a key without its type, by the <see cref="Name"/> of its codec. A tuple becomes a list.</summary>
    /// <returns>Null if the bytes do not fit the name.</returns>
    public static object? Show(ReadOnlySpan<char> codec, ReadOnlySpan<byte> key)
    {
        try
        {
            var reader = new Reader(key);
            return Show(ref codec, ref reader);
        }
        catch (Exception error) when (error is ArgumentException or KeyNotFoundException or InsufficientExecutionStackException)
        {
            return null;
        }
    }

    /// <summary>Encodes the first parts of a key from texts, by the <see cref="Name"/> of its codec.</summary>
    /// <param name="codec">The name.</param>
    /// <param name="parts">One text for a simple key, and up to one for each part of a tuple.</param>
    /// <param name="isPrefix">True if the last text is only the start of a string.</param>
    /// <exception cref="ArgumentException">A text does not fit its part, or there are too many.</exception>
    public static byte[] Parse(string codec, IReadOnlyList<string> parts, bool isPrefix = false)
    {
        var (kinds, bytes) = (PartsOf(codec), new Writer(allowsNull: true));
        if (parts.Count > kinds.Count)
            throw new ArgumentException($"The keys are of the kind '{codec}', which does not have {parts.Count} parts.");
        foreach (var (text, (simple, isInverted)) in parts.Zip(kinds))
        {
            var start = bytes.Count;
            simple.Write(ParseValue(simple.Name, text), bytes);
            for (var i = start; isInverted && i < bytes.Count; i++)
                bytes[i] = (byte)~bytes[i];
        }

        return !isPrefix ? [.. bytes]
            : kinds[parts.Count - 1].Codec is Text ? [.. bytes.SkipLast(1)]
            : throw new ArgumentException($"Only a string has a prefix, and the keys are of the kind '{codec}'.");
    }

    protected abstract void WriteValue(object key, Writer bytes);

    /// <summary>Only texts and nullable values can be null. They sort after all others.</summary>
    protected virtual void WriteNull(Writer bytes) => throw new NotSupportedException();

    protected abstract object? Read(ref Reader reader);

    private static byte[] Encode<TKey>(TKey key, bool allowsNull)
    {
        var bytes = new Writer(allowsNull);
        Of<TKey>().Write(key, bytes);
        return bytes.Count <= MaxBytes
            ? [.. bytes]
            : throw new ArgumentException(
                $"The key needs {bytes.Count} bytes; the limit is {MaxBytes}. Use a shorter key.", nameof(key));
    }

    private static object? Show(ref ReadOnlySpan<char> codec, ref Reader reader)
    {
        RuntimeHelpers.EnsureSufficientExecutionStack();
        if (codec.StartsWith(Inverted.Prefix))
        {
            codec = codec[Inverted.Prefix.Length..];
            reader.IsInverted = !reader.IsInverted;
            var value = Show(ref codec, ref reader);
            reader.IsInverted = !reader.IsInverted;
            return value;
        }

        if (codec is not ['(', ..])
        {
            var simple = Simple[codec[..(codec.IndexOfAny(",)") is >= 0 and var end ? end : codec.Length)].ToString()];
            codec = codec[simple.Name.Length..];
            return simple.Read(ref reader);
        }

        var parts = new List<object?>();
        while (codec is not [')', ..])
        {
            codec = codec[1..].TrimStart();
            parts.Add(Show(ref codec, ref reader));
        }

        codec = codec[1..];
        return parts;
    }

    /// <summary>Returns the simple codecs in a name, in their order.</summary>
    private static List<(KeyCodec Codec, bool IsInverted)> PartsOf(string codec)
    {
        var (parts, outer, isInverted) = (new List<(KeyCodec, bool)>(), new Stack<bool>([false]), false);
        foreach (var word in codec.Replace("(", "( ", StringComparison.Ordinal).Replace(")", " )", StringComparison.Ordinal)
            .Split([' ', ','], StringSplitOptions.RemoveEmptyEntries))
        {
            if (word == Inverted.Prefix.TrimEnd())
            {
                isInverted = !isInverted;
                continue;
            }

            if (word == "(")
                outer.Push(isInverted);
            else if (word == ")")
                outer.Pop();
            else
                parts.Add((Simple[word], isInverted));
            isInverted = outer.Peek();
        }

        return parts;
    }

    private static object? ParseValue(string simple, string text)
    {
        if (simple.EndsWith(Optional.Suffix))
            return text == "null" ? null : ParseValue(simple[..^1], text);
        if (simple is "time" or "DateOnly" && MeansTwoDays(text))
            throw new ArgumentException($"'{text}' can mean two days. Write the year first, such as 2030-01-31.");
        try
        {
            return simple switch
            {
                "string" => text,
                "bool" => bool.Parse(text),
                "ulong" => ulong.Parse(text, Invariant),
                "integer" => long.Parse(text, Invariant),
                "double" => double.Parse(text, NumberStyles.Float, Invariant),
                "float" => float.Parse(text, NumberStyles.Float, Invariant),
                "decimal" => decimal.Parse(text, NumberStyles.Float, Invariant),
                "time" => DateTimeOffset.Parse(text, Invariant, DateTimeStyles.AssumeUniversal).UtcDateTime,
                "DateOnly" => DateOnly.Parse(text, Invariant),
                "TimeOnly" => TimeOnly.Parse(text, Invariant),
                "TimeSpan" => TimeSpan.Parse(text, Invariant),
                _ => Guid.Parse(text),
            };
        }
        catch (Exception error) when (error is FormatException or OverflowException)
        {
            throw new ArgumentException($"'{text}' is not a key of the kind '{simple}'.", error);
        }
    }

    /// <summary>True for 03.04.2026, whose day and month can be either way round.</summary>
    private static bool MeansTwoDays(string text) =>
        text.Split(['/', '.', '-', ',', ' '], StringSplitOptions.RemoveEmptyEntries) is [var first, var second, ..]
        && (MonthOf(first), MonthOf(second)) is ({ } one, { } other) && one != other;

    private static int? MonthOf(string text) =>
        text.Length <= 2 && int.TryParse(text, Invariant, out var month) && month is >= 1 and <= 12 ? month : null;

    private static KeyCodec Of(Type type) => Type.GetTypeCode(type) switch
    {
        TypeCode.String => new Text(),
        TypeCode.Boolean => new Number("bool", key => (bool)key ? 1UL : 0, bits => bits != 0),
        TypeCode.UInt64 => new Number("ulong", key => Convert.ToUInt64(key, Invariant), bits => As(type, bits)),
        >= TypeCode.SByte and <= TypeCode.Int64 => Signed("integer", key => Convert.ToInt64(key, Invariant), number => As(type, number)),
        TypeCode.Double => new Number("double", key => BitsOf((double)key), bits => DoubleOf(bits)),
        TypeCode.Single => new Number("float", key => BitsOf((float)key), bits => (float)DoubleOf(bits)),
        TypeCode.Decimal => new FixedPoint(),
        TypeCode.DateTime => Signed("time", key => UtcOf((DateTime)key).Ticks, ticks => new DateTime(ticks, DateTimeKind.Utc)),
        _ when type == typeof(DateTimeOffset) =>
            Signed("time", key => ((DateTimeOffset)key).UtcTicks, ticks => new DateTimeOffset(ticks, TimeSpan.Zero)),
        _ when type == typeof(DateOnly) => Signed("DateOnly", key => ((DateOnly)key).DayNumber, day => DateOnly.FromDayNumber((int)day)),
        _ when type == typeof(TimeOnly) => Signed("TimeOnly", key => ((TimeOnly)key).Ticks, ticks => new TimeOnly(ticks)),
        _ when type == typeof(TimeSpan) => Signed("TimeSpan", key => ((TimeSpan)key).Ticks, ticks => new TimeSpan(ticks)),
        _ when type == typeof(Guid) => new Id(),
        _ when Nullable.GetUnderlyingType(type) is { IsGenericType: false } value => new Optional(Of(value)),
        _ when type.IsGenericType && type.GetGenericTypeDefinition() == typeof(Descending<>) =>
            new Inverted(type, Of(type.GenericTypeArguments[0])),
        _ when type is { IsValueType: true, GenericTypeArguments.Length: >= 2 and <= 7 } && type.IsAssignableTo(typeof(ITuple)) =>
            new Parts(type, [.. type.GenericTypeArguments.Select(Of)]),
        _ => throw new ReplicationConfigurationException(
            $"{type} cannot be in the key of a replicated dictionary or an index. Use {Supported}."),
    };

    private static Number Signed(string name, Func<object, long> toNumber, Func<long, object> toKey) =>
        new(name, key => unchecked((ulong)toNumber(key)) ^ Sign, bits => toKey(unchecked((long)(bits ^ Sign))));

    private static object As(Type type, object number) => type.IsEnum
        ? Enum.ToObject(type, As(Enum.GetUnderlyingType(type), number))
        : Convert.ChangeType(number, type, Invariant);

    /// <summary>Converts a local time. A time without a kind counts as UTC, so the key does not depend on the silo's zone.</summary>
    public static DateTime UtcOf(DateTime time) => time.Kind == DateTimeKind.Local ? time.ToUniversalTime() : time;

    private static ulong BitsOf(double key)
    {
        if (double.IsNaN(key))
            throw new ArgumentException("NaN has no order, so it cannot be in a key.", nameof(key));

        // 0 and -0 are equal, so they must be the same key.
        var bits = key == 0 ? 0 : BitConverter.DoubleToUInt64Bits(key);
        return bits >= Sign ? ~bits : bits | Sign;
    }

    private static double DoubleOf(ulong bits) => BitConverter.UInt64BitsToDouble(bits >= Sign ? bits ^ Sign : ~bits);

    private void Write(object? key, Writer bytes)
    {
        if (key is not null)
            WriteValue(key, bytes);
        else if (bytes.AllowsNull)
            WriteNull(bytes);
        else
            throw new ArgumentNullException(nameof(key), "A key, and each part of it, must not be null.");
    }

    protected sealed class Writer(bool allowsNull) : List<byte>(32)
    {
        public bool AllowsNull => allowsNull;
    }

    protected ref struct Reader(ReadOnlySpan<byte> key)
    {
        private ReadOnlySpan<byte> _left = key;

        public bool IsInverted { get; set; }

        public readonly bool IsEnd => _left.IsEmpty;

        public byte Next()
        {
            var next = _left.IsEmpty ? throw new ArgumentException("It ends too early.") : _left[0];
            _left = _left[1..];
            return IsInverted ? (byte)~next : next;
        }
    }

    private static class Cache<TKey>
    {
        public static KeyCodec? Codec { get; set; }
    }

    private sealed class Number(string name, Func<object, ulong> toBits, Func<ulong, object> toKey) : KeyCodec(name)
    {
        protected override void WriteValue(object key, Writer bytes)
        {
            var bits = toBits(key);
            for (var shift = 56; shift >= 0; shift -= 8)
                bytes.Add((byte)(bits >> shift));
        }

        protected override object Read(ref Reader reader)
        {
            var bits = 0UL;
            for (var i = 0; i < sizeof(ulong); i++)
                bits = (bits << 8) | reader.Next();
            return toKey(bits);
        }
    }

    /// <summary>The value × 10^28 + 2^191, in 24 bytes. So 9.5 and 9.50 are the same key.</summary>
    private sealed class FixedPoint() : KeyCodec("decimal")
    {
        private const int Bytes = 24;
        private const byte MaxScale = 28;

        private static readonly BigInteger Offset = BigInteger.One << 191;

        protected override void WriteValue(object key, Writer bytes)
        {
            var value = (decimal)key;
            var scaled = new BigInteger(WithScale(value, 0)) * BigInteger.Pow(10, MaxScale - value.Scale);
            bytes.AddRange((scaled + Offset).ToByteArray(isUnsigned: true, isBigEndian: true));
        }

        protected override object Read(ref Reader reader)
        {
            var (number, scale) = (BigInteger.Zero, MaxScale);
            for (var i = 0; i < Bytes; i++)
                number = (number << 8) | reader.Next();
            for (number -= Offset; scale > 0 && (number % 10).IsZero; scale--)
                number /= 10;
            return WithScale((decimal)number, scale);
        }

        /// <summary>Keeps the digits, and moves the point.</summary>
        private static decimal WithScale(decimal value, byte scale)
        {
            var bits = decimal.GetBits(value);
            return new(bits[0], bits[1], bits[2], value < 0, scale);
        }
    }

    /// <summary>A nullable value: 0 and the value, or 1 for null.</summary>
    private sealed class Optional(KeyCodec inner) : KeyCodec(inner.Name + Suffix)
    {
        public const char Suffix = '?';

        protected override void WriteValue(object key, Writer bytes)
        {
            bytes.Add(0);
            inner.WriteValue(key, bytes);
        }

        protected override void WriteNull(Writer bytes) => bytes.Add(1);

        protected override object? Read(ref Reader reader) => reader.Next() == 0 ? inner.Read(ref reader) : null;
    }

    private sealed class Id() : KeyCodec("Guid")
    {
        protected override void WriteValue(object key, Writer bytes) => bytes.AddRange(((Guid)key).ToByteArray(bigEndian: true));

        protected override object Read(ref Reader reader)
        {
            var bytes = new byte[16];
            for (var i = 0; i < bytes.Length; i++)
                bytes[i] = reader.Next();
            return new Guid(bytes, bigEndian: true);
        }
    }

    /// <summary>
    /// Each UTF-16 unit as in UTF-8, then a 0. Real UTF-8 would not have the ordinal order, and would lose unpaired surrogates. The
    /// units 0 and 1 are written as 1 1 and 1 2. Null is FF BF BF 0, which release 0.4.0 reads as the text U+FFFF.
    /// </summary>
    private sealed class Text() : KeyCodec("string")
    {
        protected override void WriteValue(object key, Writer bytes)
        {
            foreach (var unit in (string)key)
            {
                if (unit < 2)
                    bytes.AddRange((byte)1, (byte)(unit + 1));
                else if (unit < 0x80)
                    bytes.Add((byte)unit);
                else if (unit < 0x800)
                    bytes.AddRange((byte)(0xC0 | (unit >> 6)), Tail(unit));
                else
                    bytes.AddRange((byte)(0xE0 | (unit >> 12)), Tail(unit >> 6), Tail(unit));
            }

            bytes.Add(0);
        }

        protected override void WriteNull(Writer bytes) => bytes.AddRange((byte)0xFF, (byte)0xBF, (byte)0xBF, (byte)0);

        protected override object? Read(ref Reader reader)
        {
            var (text, isNull) = (new System.Text.StringBuilder(), false);
            for (int first; (first = reader.Next()) != 0;)
            {
                isNull |= first == 0xFF;
                text.Append((char)(first switch
                {
                    1 => reader.Next() - 1,
                    < 0x80 => first,
                    < 0xE0 => ((first & 0x1F) << 6) | (reader.Next() & 0x3F),
                    _ => ((first & 0x0F) << 12) | ((reader.Next() & 0x3F) << 6) | (reader.Next() & 0x3F),
                }));
            }

            return isNull ? null : text.ToString();
        }

        private static byte Tail(int bits) => (byte)(0x80 | (bits & 0x3F));
    }

    private sealed class Inverted(Type type, KeyCodec inner) : KeyCodec(Prefix + inner.Name)
    {
        public const string Prefix = "descending ";

        protected override void WriteValue(object key, Writer bytes)
        {
            var start = bytes.Count;
            inner.Write(((IDescending)key).Boxed, bytes);
            for (var i = start; i < bytes.Count; i++)
                bytes[i] = (byte)~bytes[i];
        }

        protected override object Read(ref Reader reader)
        {
            reader.IsInverted = !reader.IsInverted;
            var value = inner.Read(ref reader);
            reader.IsInverted = !reader.IsInverted;
            return Activator.CreateInstance(type, [value])!;
        }
    }

    private sealed class Parts(Type type, KeyCodec[] parts) : KeyCodec($"({string.Join(", ", parts.Select(part => part.Name))})")
    {
        private readonly System.Reflection.ConstructorInfo _create = type.GetConstructor(type.GenericTypeArguments)!;

        protected override void WriteValue(object key, Writer bytes)
        {
            for (var i = 0; i < parts.Length; i++)
                parts[i].Write(((ITuple)key)[i], bytes);
        }

        protected override object Read(ref Reader reader)
        {
            var values = new object?[parts.Length];
            for (var i = 0; i < parts.Length; i++)
                values[i] = parts[i].Read(ref reader);
            return _create.Invoke(values);
        }
    }
}

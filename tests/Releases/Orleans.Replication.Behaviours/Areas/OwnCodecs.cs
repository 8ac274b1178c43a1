using System.Buffers;
using Orleans.Serialization.Buffers;
using Orleans.Serialization.Cloning;
using Orleans.Serialization.Codecs;
using Orleans.Serialization.WireProtocol;

namespace Behaviours.Areas;

/// <summary>A codec of the application reads its field with <c>ForkFrom</c>, in a way that also works on a stream.</summary>
public static class OwnCodecs
{
    [Behaviour]
    public static async Task UnchangedClass(Facts facts, IReplicationGroup group)
    {
        var author = new Editor { Name = "ann" };
        await group.State<Page>(facts).WriteAsync(new() { Creator = author, Picture = new([1, 2, 200]), Owner = author });
        var page = await group.State<Page>(facts).ReadAsync();
        facts.Note("the page", (page.Picture!.Bytes.Length, page.Owner!.Name, page.Owner == page.Creator));
    }

    /// <summary>The next build has removed <see cref="Page.Creator"/>.</summary>
    [Behaviour]
    public static async Task RemovedMember(Facts facts, Cluster cluster)
    {
        var (author, editor) = (new Author { Name = "ann" }, new Editor { Name = "bob" });
        await ReadAsync("with an object of its own", editor, author);
        await ReadAsync("with a shared object", author, author);
        await ReadAsync("with a shared object of a subclass", editor, editor);
        await ReadAsync("with a shared part", new Author { Name = "cat", Deputy = author }, author);
        await ReadAsync("of a subclass with a shared part", new Editor { Name = "cat", Deputy = author }, author);
        await ReadAsync("of a subclass with a shared text", new Editor { Name = author.Name }, author);

        async Task ReadAsync(string what, Author creator, Author owner)
        {
            await cluster.Group.State<Page>(facts, what).WriteAsync(new() { Creator = creator, Picture = new([1, 2]), Owner = owner });
            await facts.Try(what, async () =>
            {
                var page = await cluster.Group.State<ShorterPage>(facts, what).ReadAsync();
                return (page.Picture!.Bytes.Length, page.Owner!.Name, page.Owner.GetType().Name);
            });
        }
    }

    public sealed record Picture(byte[] Bytes);

    [GenerateSerializer]
    public class Author
    {
        [Id(0)] public string? Name { get; set; }

        [Id(1)] public Author? Deputy { get; set; }
    }

    [GenerateSerializer]
    public sealed class Editor : Author;

    [GenerateSerializer]
    public sealed class Page
    {
        [Id(0)] public Author? Creator { get; set; }

        [Id(1)] public Picture? Picture { get; set; }

        [Id(2)] public Author? Owner { get; set; }
    }

    [GenerateSerializer]
    public sealed class ShorterPage
    {
        [Id(1)] public Picture? Picture { get; set; }

        [Id(2)] public Author? Owner { get; set; }
    }

    [RegisterSerializer, RegisterCopier]
    public sealed class PictureCodec : IFieldCodec<Picture>, IDeepCopier<Picture>
    {
        public void WriteField<TOutput>(ref Writer<TOutput> writer, uint fieldIdDelta, Type? expectedType, Picture? value)
            where TOutput : IBufferWriter<byte>
        {
            if (ReferenceCodec.TryWriteReferenceField(ref writer, fieldIdDelta, expectedType, value))
                return;
            writer.WriteFieldHeader(fieldIdDelta, expectedType, typeof(Picture), WireType.LengthPrefixed);
            writer.WriteVarUInt32((uint)value!.Bytes.Length);
            writer.Write(value.Bytes);
        }

        public Picture ReadValue<TInput>(ref Reader<TInput> reader, Field field)
        {
            if (field.WireType == WireType.Reference)
                return ReferenceCodec.ReadReference<Picture, TInput>(ref reader, field)!;
            var length = reader.ReadVarUInt32();
            var end = reader.Position + length;
            reader.ForkFrom(reader.Position, out var body);
            var picture = new Picture(body.ReadBytes(length));

            // The forks of a stream share one position, and those of a buffer do not.
            reader.Skip(end - reader.Position);
            ReferenceCodec.RecordObject(reader.Session, picture);
            return picture;
        }

        public Picture DeepCopy(Picture? input, CopyContext context) => input!;
    }
}

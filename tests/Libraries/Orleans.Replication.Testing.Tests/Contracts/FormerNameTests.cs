using System.Reflection;
using System.Reflection.Emit;
using System.Text;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Newtonsoft.Json;
using Orleans.Replication.Serialization.TypeNames;
using Orleans.Replication.Serialization.Values;
using Orleans.Replication.TestSupport;

namespace Orleans.Replication.Testing.Tests.Contracts;

/// <summary>A contract calls these changes of a class name safe, so JSON must read them.</summary>
public sealed class FormerNameTests : IDisposable
{
    private const string Here = "Orleans.Replication.Testing.Tests.Contracts.FormerNameTests+";

    private static readonly (string, string) OtherAssembly = (", Orleans.Replication.Testing.Tests", ", Shop");

    private readonly IHost _host = TestHosts.Silo(silo => silo
        .AddRaftReplication()
        .UseRaftClustering()
        .AddRaftGrainStorage(Builds.Json)
        .AddRaftFormerTypeName(Here + nameof(Coin), typeof(Token)));

    public enum Unit
    {
        Piece,
        Box,
    }

    public void Dispose() => _host.Dispose();

    [Fact]
    public async Task Classes_and_enums_of_another_assembly_are_read_also_as_type_arguments_and_array_items()
    {
        var invoice = new Invoice(new(1), [new(2)], [[new(3)]], new() { [Unit.Box] = new(new(4)) }, [Unit.Box], new Line(5));

        Assert.Equivalent(invoice, await ReadAsync(invoice, OtherAssembly), strict: true);
    }

    [Fact]
    public async Task A_class_that_is_not_permitted_does_not_hide_the_permitted_one()
    {
        var other = AssemblyBuilder.DefineDynamicAssembly(new("Twins"), AssemblyBuilderAccess.Run).DefineDynamicModule("Twins");
        var outer = other.DefineType(typeof(FormerNameTests).FullName!, TypeAttributes.Public);
        var twin = outer.DefineNestedType(nameof(Twin), TypeAttributes.NestedPublic);
        outer.CreateType();
        twin.CreateType();

        Assert.Equal(new Twin(7), await ReadAsync<object>(new Twin(7), OtherAssembly));
    }

    [Fact]
    public async Task A_moved_class_that_is_not_permitted_is_refused()
    {
        var unmarked = typeof(ConsoleLifetimeOptions).FullName!;

        var error = await Assert.ThrowsAsync<JsonSerializationException>(
            () => ReadAsync<object>(new Line(1), OtherAssembly, (Here + nameof(Line), unmarked)));

        Assert.Contains(unmarked, error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_missing_class_beside_a_moved_one_is_named()
    {
        var error = await Assert.ThrowsAsync<InvalidDataException>(
            () => ReadAsync(new Parcel<object>(new Line(1)), OtherAssembly, (Here + nameof(Line), "Shop.Gone")));

        Assert.StartsWith("This silo has no class 'Shop.Gone'.", error.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(nameof(Coin))]
    [InlineData(nameof(Chip))]
    public async Task A_former_name_that_a_class_still_has_is_read_where_only_the_successor_fits(string former)
    {
        var purse = new Purse(new(1.00000000000000000001m), [new(2)], new(3), new(4), new Coin(5));

        var read = await ReadAsync(purse, (nameof(Token), former));

        Assert.Equivalent(purse, read, strict: true);
        Assert.IsType<Coin>(read!.Any);
    }

    [Fact]
    public Task A_class_that_does_not_fit_is_refused_without_a_former_name() =>
        Assert.ThrowsAsync<JsonSerializationException>(() => ReadAsync(new Token(1), (nameof(Token), nameof(Line))));

    private async Task<T?> ReadAsync<T>(T value, params (string Now, string Then)[] names)
    {
        var values = ProviderValues.Of(_host.Services, "storage", Builds.Json).With(new RenamedTypes(_host.Services) { IsOffline = true });
        var json = names.Aggregate(
            Encoding.UTF8.GetString(values.BytesOf(value).Span), (text, name) => text.Replace(name.Now, name.Then, StringComparison.Ordinal));
        return await values.ReadAsync<T>(Encoding.UTF8.GetBytes(json));
    }

    [GenerateSerializer]
    internal sealed record Line(int Cents);

    [GenerateSerializer]
    internal sealed record Twin(int Cents);

    [GenerateSerializer]
    internal sealed record Parcel<T>(T Content);

    [GenerateSerializer]
    internal sealed record Invoice(
        Line First, List<Line> Lines, List<Line[]> Pages, Dictionary<Unit, Parcel<Line>> Parcels, Unit[] Units, object Any);

    [GenerateSerializer]
    internal sealed record Coin(decimal Value);

    [GenerateSerializer]
    internal sealed record Chip(decimal Value);

    [GenerateSerializer, Alias(Here + nameof(Chip))]
    internal sealed record Token(decimal Value);

    [GenerateSerializer]
    internal sealed record Purse(Token First, List<Token> Others, Coin Kept, Chip Spare, object Any);
}

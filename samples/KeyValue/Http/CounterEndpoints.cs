using System.Globalization;
using System.Text;
using KeyValue.Grains;
using Microsoft.AspNetCore.Http.HttpResults;
using Orleans.Replication;

namespace KeyValue.Http;

/// <summary><c>/counters/{key}</c>: numbers that many clients add to at once.</summary>
internal static class CounterEndpoints
{
    private const int MaxNumberBytes = 64;

    public static void MapCounters(this IEndpointRouteBuilder routes)
    {
        routes.MapGet("/counters/{key}", (string key, string? consistency, IGrainFactory grains) =>
            GetAsync(consistency, grains.GetGrain<ICounterGrain>(key).Get));
        routes.MapPost("/counters/{key}/add", (string key, HttpRequest request, IGrainFactory grains) =>
            AddAsync(request, grains.GetGrain<ICounterGrain>(key).Add));
        routes.MapGet("/counters/hot/{key}", (string key, string? consistency, IGrainFactory grains) =>
            GetAsync(consistency, grains.GetGrain<IHotCounterGrain>(key).Get));
        routes.MapPost("/counters/hot/{key}/add", (string key, HttpRequest request, IGrainFactory grains) =>
            AddAsync(request, grains.GetGrain<IHotCounterGrain>(key).Add));
    }

    private static async Task<IResult> GetAsync(string? consistency, Func<ReadConsistency, ValueTask<long>> read)
    {
        if (!Consistency.TryParse(consistency, out var parsed))
            return Problems.BadRequest(Consistency.Expected);
        return ToResult(await read(parsed));
    }

    private static async Task<IResult> AddAsync(HttpRequest request, Func<long, ValueTask<long>> add)
    {
        var text = Encoding.ASCII.GetString(await Bodies.ReadAsync(request, MaxNumberBytes));
        if (!long.TryParse(text.Trim(), NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var amount))
            return Problems.BadRequest("The body is the amount to add: a decimal integer of 64 bits.");
        return ToResult(await add(amount));
    }

    private static ContentHttpResult ToResult(long value) => TypedResults.Text(value.ToString(CultureInfo.InvariantCulture));
}

using System.Collections.Concurrent;
using Microsoft.Playwright;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Dashboard;

/// <summary>One page in Chromium. It collects errors of scripts, violations of the security policy, and requests to other hosts.</summary>
internal sealed class Browser(IPlaywright playwright, IBrowser chromium, IPage page) : IAsyncDisposable
{
    public IPage Page => page;

    public ConcurrentQueue<string> Problems { get; } = new();

    public static async Task<Browser> StartAsync()
    {
        var path = Programs.Require("chromium");
        var playwright = await Playwright.CreateAsync();
        var chromium = await playwright.Chromium.LaunchAsync(new()
        {
            ExecutablePath = path,
            Args = ["--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update", "--disable-sync"],
        });
        var page = await chromium.NewPageAsync(new() { ViewportSize = new() { Width = 1160, Height = 700 }, Locale = "en-GB" });
        page.SetDefaultTimeout(120_000);
        var browser = new Browser(playwright, chromium, page);
        page.PageError += (_, error) => browser.Problems.Enqueue(error);
        page.Console += (_, message) => Note(message.Type == "error" && !message.Text.Contains("net::ERR", StringComparison.Ordinal), message.Text);
        page.Request += (_, request) => Note(!request.Url.StartsWith("http://127.0.0.1:", StringComparison.Ordinal), request.Url);
        return browser;

        void Note(bool isProblem, string text)
        {
            if (isProblem)
                browser.Problems.Enqueue(text);
        }
    }

    public Task OpenAsync(Uri url) => page.GotoAsync(url.ToString());

    public async Task WaitForAsync(string selector, string text)
    {
        try
        {
            await page.Locator(selector, new() { HasTextString = text }).First.WaitForAsync();
        }
        catch (TimeoutException)
        {
            Assert.Fail($"'{selector}' does not show '{text}'. {string.Join(' ', Problems)}\n{await page.InnerTextAsync("body")}");
        }
    }

    /// <summary>Saves a picture if DASHBOARD_SCREENSHOTS names a folder.</summary>
    public async Task PictureAsync(string name)
    {
        if (Environment.GetEnvironmentVariable("DASHBOARD_SCREENSHOTS") is { Length: > 0 } folder)
            await page.ScreenshotAsync(new() { Path = Path.Combine(folder, $"{name}.png"), FullPage = true, Caret = ScreenshotCaret.Initial });
    }

    public async ValueTask DisposeAsync()
    {
        await chromium.DisposeAsync();
        playwright.Dispose();
    }
}

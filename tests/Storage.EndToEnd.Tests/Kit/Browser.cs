using System.Text.Json;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace Storage.EndToEnd.Tests.Kit;

/// <summary>The machine's Chromium on a cluster's dashboard. Things are found as people find them, by their
/// words.</summary>
public sealed class Browser(IPlaywright driver, IBrowserContext window, IPage page) : IAsyncDisposable
{
    public IPage Page => page;

    public IBrowserContext Window => window;

    /// <summary>Logs in as the first user.</summary>
    public static async Task<Browser> OpenAsync(JsonDocument endpoints)
    {
        IPlaywright driver = await Playwright.CreateAsync();
        string program = Environment
            .GetEnvironmentVariable("PATH")!
            .Split(':')
            .Select(folder => folder + "/chromium")
            .First(File.Exists);
        IBrowser chromium = await driver.Chromium.LaunchAsync(
            new()
            {
                ExecutablePath = program,
                Args =
                [
                    "--disable-gpu",
                    "--no-proxy-server",
                    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE 127.0.0.2",
                ],
            }
        );
        IBrowserContext window = await chromium.NewContextAsync(
            new() { BaseURL = endpoints.RootElement.GetProperty("dashboard").GetString() }
        );
        SetDefaultExpectTimeout(60_000);
        var browser = new Browser(driver, window, await window.NewPageAsync());
        await browser.LogInAsync("admin", endpoints.RootElement.GetProperty("dashboard_password").GetString()!);
        return browser;
    }

    public static Task SeeAsync(IPage on, string text) => Expect(on.Locator("main")).ToContainTextAsync(text);

    public Task SeeAsync(string text) => SeeAsync(page, text);

    /// <summary>By keyboard alone.</summary>
    public async Task LogInAsync(string user, string password)
    {
        await page.GotoAsync("/");
        await Expect(page.GetByLabel("User")).ToBeFocusedAsync();
        await page.Keyboard.TypeAsync(user);
        await page.Keyboard.PressAsync("Tab");
        await page.Keyboard.TypeAsync(password + "\n");
        await SeeAsync("OSDs are up");
    }

    public Task FollowAsync(string link) =>
        page.GetByRole(AriaRole.Link, new() { Name = link, Exact = true }).ClickAsync();

    /// <summary>Opens the page's forms, fills in fields, presses a button, and waits for a text.</summary>
    public async Task PressAsync(string button, string outcome, params (string Label, string Text)[] fields)
    {
        await OpenFormsAsync();
        foreach ((string label, string text) in fields)
        {
            await page.GetByLabel(label, new() { Exact = true }).FillAsync(text);
        }

        await page.GetByRole(AriaRole.Button, new() { Name = button, Exact = true }).ClickAsync();
        await SeeAsync(outcome);
    }

    public async Task TickAsync(string label)
    {
        await OpenFormsAsync();
        await page.GetByLabel(label).CheckAsync();
    }

    public async Task UploadAsync(string name, byte[] content, params (string, string)[] fields)
    {
        await page.Locator("[type=file]")
            .SetInputFilesAsync(
                new FilePayload
                {
                    Name = name,
                    MimeType = "text/html",
                    Buffer = content,
                }
            );
        await PressAsync("Upload", "Uploaded", fields);
    }

    public async Task<byte[]> DownloadAsync(string link) =>
        await File.ReadAllBytesAsync(
            await (await page.RunAndWaitForDownloadAsync(() => FollowAsync(link))).PathAsync()
        );

    public async ValueTask DisposeAsync()
    {
        await window.Browser!.CloseAsync();
        driver.Dispose();
    }

    private async Task OpenFormsAsync()
    {
        ILocator closed = page.Locator(".demand:not([open]) > summary");
        await page.WaitForLoadStateAsync();
        while (await closed.CountAsync() > 0)
        {
            await closed.First.ClickAsync();
        }
    }
}

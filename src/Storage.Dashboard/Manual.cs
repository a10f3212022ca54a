using System.Collections.Concurrent;
using Markdig;
using Markdig.Extensions.AutoIdentifiers;
using Markdig.Renderers.Html;
using Markdig.Syntax;
using Markdig.Syntax.Inlines;
using Storage.Coding;

namespace Storage.Dashboard;

/// <summary>The manual's pages as HTML. Their addresses are their paths below <see cref="Route"/>, so their relative
/// links work unchanged. Safe for concurrent use.</summary>
internal sealed class Manual
{
    public const string Route = "/manual/";
    public const string Home = Route + "README.md";

    private const int LongestPage = 1 << 20;

    private static readonly Lazy<Manual> s_installed = new(() => new(Path.Combine(AppContext.BaseDirectory, "manual")));

    private readonly MarkdownPipeline _markdown = new MarkdownPipelineBuilder()
        .UsePipeTables()
        .UseAutoIdentifiers(AutoIdentifierOptions.GitHub)
        .DisableHtml()
        .Build();

    // A request only chooses among these, and never becomes a path.
    private readonly Dictionary<string, string> _files;
    private readonly ConcurrentDictionary<string, (string Title, string Html)> _pages = new();

    /// <param name="folder">Has the pages and pictures. If it is missing, there are none.</param>
    public Manual(string folder) =>
        _files = (
            Directory.Exists(folder) ? Directory.GetFiles(folder, "*", SearchOption.AllDirectories) : []
        ).ToDictionary(file => Route + Path.GetRelativePath(folder, file));

    /// <summary>The manual of this build, which lies beside the program.</summary>
    public static Manual Installed => s_installed.Value;

    /// <summary>The addresses of all pages.</summary>
    public IEnumerable<string> Pages => _files.Keys.Where(IsPage);

    /// <summary>The file and media type of the picture at an address; null if there is none.</summary>
    public (string File, string Type)? FindPicture(string address) =>
        (_files.GetValueOrDefault(address), Path.GetExtension(address)) switch
        {
            ({ } file, ".svg") => (file, "image/svg+xml"),
            ({ } file, ".png") => (file, "image/png"),
            _ => null,
        };

    /// <summary>A page's first heading, and the rest of it.</summary>
    /// <exception cref="FileNotFoundException">There is no page at the address.</exception>
    public (string Title, string Html) Read(string address) =>
        IsPage(address) && _files.ContainsKey(address)
            ? _pages.GetOrAdd(address, Render)
            : throw new FileNotFoundException("the manual has no such page.");

    private static bool IsPage(string address) => Path.GetExtension(address) == ".md";

    private (string Title, string Html) Render(string address)
    {
        MarkdownDocument page = Markdown.Parse(UserText.ReadText(_files[address], LongestPage), _markdown);
        string title = "Manual";
        if (page.FirstOrDefault() is HeadingBlock { Level: 1 } heading)
        {
            title = string.Concat(heading.Inline!.Select(part => part is CodeInline code ? code.Content : $"{part}"));
            page.Remove(heading);
        }

        // Some links lead to the source code, which a node does not have. Their words stay.
        foreach (LinkInline link in page.Descendants<LinkInline>().Where(link => !Leads(address, link.Url)).ToArray())
        {
            link.ReplaceBy(new ContainerInline());
        }

        // What can be scrolled has to be reachable by keyboard.
        foreach (Markdig.Extensions.Tables.Table table in page.Descendants<Markdig.Extensions.Tables.Table>())
        {
            table.GetAttributes().AddProperty("tabindex", "0");
        }

        return (title, page.ToHtml(_markdown));
    }

    private bool Leads(string from, string? link) =>
        Uri.TryCreate(new Uri($"page://manual{from}"), link, out Uri? to)
        && (to.Scheme is "http" or "https" || (to.Scheme == "page" && _files.ContainsKey(to.AbsolutePath)));
}

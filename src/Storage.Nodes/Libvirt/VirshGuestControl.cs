using System.Globalization;
using System.Text.RegularExpressions;
using System.Xml.Linq;
using Storage.Coding;
using Storage.Services;

namespace Storage.Nodes.Libvirt;

/// <summary>Freezes and thaws a guest through libvirt. The mark is an element in the metadata of the running guest,
/// which libvirt keeps across its own restarts, and sends along with a migration.</summary>
/// <param name="uri">The libvirt to connect to.</param>
/// <param name="guest">The guest.</param>
/// <param name="options">The time limits.</param>
internal sealed partial class VirshGuestControl(string uri, Guid guest, FreezeOptions options) : IGuestControl
{
    private const string MarkNamespace = "urn:storage:freeze:1";

    private readonly Virsh _virsh = new(uri) { Patience = options.Answer };

    /// <summary>The mark of a guest; null if it has none.</summary>
    public static string? MarkOf(LibvirtGuest guest) =>
        guest.IsRunning
            ? guest.Domain.Elements("metadata").Elements(XName.Get("freeze", MarkNamespace)).FirstOrDefault()?.Value
            : null;

    public Task<string?> ReadMarkAsync() =>
        CallAsync(async () =>
            (await _virsh.ListAsync(withStopped: false, default)).Contains($"{guest}")
                ? MarkOf(await _virsh.ReadAsync($"{guest}", default))
                : null
        );

    public Task SetMarkAsync(string? mark) =>
        RunAsync(
            _virsh,
            "metadata",
            [
                "--uri",
                MarkNamespace,
                "--live",
                .. mark is null
                    ? ["--remove"]
                    : (string[])["--key", "freeze", "--set", $"{new XElement("freeze", mark)}"],
            ]
        );

    public async Task<bool> IsBusyAsync() => !NoJob().IsMatch(await RunAsync(_virsh, "domjobinfo"));

    public async Task<bool> IsFrozenAsync() =>
        Status().Match(await RunAsync(_virsh, "qemu-agent-command", """{"execute":"guest-fsfreeze-status"}"""))
            is { Success: true } answer
            ? answer.Groups[1].Value == "frozen"
            : throw new GuestControlException("the guest agent does not say whether it has frozen the guest", false);

    public async Task<int> FreezeAsync() =>
        CountIn(await RunAsync(new Virsh(uri) { Patience = options.Flush }, "domfsfreeze"));

    public async Task<int> ThawAsync() => CountIn(await RunAsync(_virsh, "domfsthaw"));

    private static int CountIn(string output) =>
        Count().Match(output) is { Success: true } count
            ? int.Parse(count.Groups[1].ValueSpan, CultureInfo.InvariantCulture)
            : throw new GuestControlException("virsh has printed no number of file systems", false);

    private static async Task<T> CallAsync<T>(Func<Task<T>> call)
    {
        try
        {
            return await call();
        }
        catch (Exception e) when (e is OperatorException or TimeoutException)
        {
            // libvirt words an error that the guest agent has sent in this way. A guest agent that fails to freeze one
            // file system thaws the others by itself.
            bool isRefusal = e.Message.Contains("unable to execute QEMU agent command", StringComparison.Ordinal);
            throw new GuestControlException(
                NoAgent().IsMatch(e.Message)
                    ? $"no QEMU guest agent answers in the guest ({e.Message[(e.Message.IndexOf(':') + 1)..].Trim()})"
                    : e.Message,
                isRefusal
            );
        }
    }

    [GeneratedRegex(@"^Job type:\s+None\b")]
    private static partial Regex NoJob();

    [GeneratedRegex("""^\{\s*"return"\s*:\s*"(frozen|thawed)"\s*\}$""")]
    private static partial Regex Status();

    [GeneratedRegex(@"^\w+ ([0-9]{1,9}) filesystem")]
    private static partial Regex Count();

    [GeneratedRegex("guest agent is not (configured|connected|responding)", RegexOptions.IgnoreCase)]
    private static partial Regex NoAgent();

    private Task<string> RunAsync(Virsh virsh, string command, params string[] arguments) =>
        CallAsync(() => virsh.RunAsync([command, "--domain", $"{guest}", .. arguments], default));
}

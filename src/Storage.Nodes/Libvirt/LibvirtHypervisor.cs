using Storage.Coding;
using Storage.Services;

namespace Storage.Nodes.Libvirt;

/// <summary>This machine's libvirt, for a <see cref="HypervisorAgent"/>.</summary>
/// <param name="uri">The libvirt to connect to.</param>
public sealed class LibvirtHypervisor(string uri) : IHypervisor
{
    private const int GuestsPerCall = 200;
    private const string EndOfGuest = "\n</domain>";

    private readonly Virsh _virsh = new(uri) { Patience = TimeSpan.FromSeconds(30) };

    /// <inheritdoc/>
    public async Task<IReadOnlyList<HostedGuest>> ListAsync(Guid? only, CancellationToken cancellation)
    {
        try
        {
            string running = await _virsh.RunAsync(["list", "--uuid", "--state-running"], cancellation);
            if (only is { } uuid)
            {
                bool runs = running.Contains($"{uuid}", StringComparison.Ordinal);
                return runs || (await _virsh.ListAsync(withStopped: false, cancellation)).Contains($"{uuid}")
                    ? [Describe(await _virsh.ReadAsync($"{uuid}", cancellation), runs)]
                    : [];
            }

            // One virsh reads many guests. If one of them stops meanwhile, virsh goes on with the next.
            var guests = new List<HostedGuest>();
            foreach (string[] some in running.Split('\n', StringSplitOptions.RemoveEmptyEntries).Chunk(GuestsPerCall))
            {
                string commands = string.Join("; ", some.Select(one => $"dumpxml {Guid.Parse(one)}"));
                guests.AddRange(
                    (await _virsh.RunAsync([commands], cancellation))
                        .Split(EndOfGuest, StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries)
                        .Select(xml => Describe(LibvirtGuest.Parse(xml + EndOfGuest), runs: true))
                );
            }

            return guests;
        }
        catch (Exception e) when (e is OperatorException or TimeoutException)
        {
            throw new IOException(e.Message, e);
        }
    }

    /// <inheritdoc/>
    public IHoldProcess Start(Guid guest, bool freezes) => new HoldProcess(uri, guest, freezes);

    private static HostedGuest Describe(LibvirtGuest guest, bool runs) =>
        new(
            guest.Uuid,
            guest.Name,
            [.. guest.Disks.Where(disk => !disk.IsReadOnly && !disk.IsShareable).Select(disk => disk.Volume)],
            runs && guest.IsRunning,
            VirshGuestControl.MarkOf(guest) is not null
        );
}

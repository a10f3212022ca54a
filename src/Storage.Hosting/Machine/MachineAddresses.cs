using System.Net.NetworkInformation;
using Storage.Reactor;

namespace Storage.Machine;

/// <summary>The IP addresses of this machine, for an event loop. Listing them reads files of every interface, so that
/// is done in the background, and only while somebody asks.</summary>
/// <param name="warn">Told why they cannot be listed.</param>
public sealed class MachineAddresses(Action<string> warn)
{
    private const int FreshMilliseconds = 5000;

    private volatile string[]? _known;
    private Task _listing = Task.CompletedTask;
    private long _due;

    /// <summary>The addresses of a few seconds ago; null until the first list is there. For one thread.</summary>
    public IReadOnlyList<string>? Get()
    {
        if (_listing.IsCompleted && Environment.TickCount64 >= _due)
        {
            _due = Environment.TickCount64 + FreshMilliseconds;
            _listing = Task.Run(List);
            _listing.Watch();
        }

        return _known;
    }

    private void List()
    {
        try
        {
            _known =
            [
                .. from card in NetworkInterface.GetAllNetworkInterfaces()
                from own in card.GetIPProperties().UnicastAddresses
                select own.Address.ToString(),
            ];
        }
        catch (NetworkInformationException e)
        {
            warn($"this machine's addresses cannot be listed: {e.Message}");
            _known ??= [];
        }
    }
}

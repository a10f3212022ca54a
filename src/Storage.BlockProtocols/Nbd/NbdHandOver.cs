using System.Net;

namespace Storage.Nbd;

/// <summary>The sockets of a server, for the program that goes on with them in the same process.</summary>
/// <param name="Listeners">Where clients connect.</param>
/// <param name="Clients">Those that are connected.</param>
public sealed record NbdHandOver(IReadOnlyList<HandedListener> Listeners, IReadOnlyList<HandedClient> Clients);

/// <summary>A listening socket.</summary>
/// <param name="Descriptor">The socket.</param>
/// <param name="Path">Of a Unix socket; null for others.</param>
public sealed record HandedListener(int Descriptor, string? Path);

/// <summary>A client between two requests.</summary>
/// <param name="Descriptor">The socket.</param>
/// <param name="Export">What it has open, as it wrote it.</param>
/// <param name="IsStructured">It takes structured replies.</param>
/// <param name="IsExtended">It uses extended headers.</param>
/// <param name="Contexts">Names of the metadata contexts that it agreed on.</param>
/// <param name="Received">The beginning of its next requests.</param>
public sealed record HandedClient(
    int Descriptor,
    string Export,
    bool IsStructured,
    bool IsExtended,
    IReadOnlyList<string> Contexts,
    byte[] Received
);

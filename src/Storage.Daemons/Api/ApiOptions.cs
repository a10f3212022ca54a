using System.Net.Sockets;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Services;

namespace Storage.Api;

/// <summary>What the API's server takes from the gateway that hosts it.</summary>
public sealed record ApiOptions
{
    /// <summary>The services that answer the calls.</summary>
    public required ClusterServices Services { get; init; }

    /// <summary>Runs a function on the services' loop; called on any thread.</summary>
    public required Func<Func<Task>, Task> OnLoop { get; init; }

    /// <summary>Bound TCP and Unix sockets. The server closes them when it ends.</summary>
    public required IReadOnlyList<Socket> Sockets { get; init; }

    /// <summary>Says who sent a request; null refuses it as unauthenticated. Called on any thread.</summary>
    public required Func<HttpContext, Principal?> Recognize { get; init; }

    /// <summary>Makes a socket take TLS.</summary>
    public Action<ListenOptions> Secure { get; init; } = static _ => { };

    /// <summary>Takes the web server's own warnings.</summary>
    public required ILoggerFactory Logging { get; init; }
}

using System.Diagnostics;
using System.Net.Sockets;
using System.Text.Json;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Hosting.Faults;
using Storage.Nodes.Processes;

namespace Storage.Faults;

/// <summary>Tells daemons of faults, over the socket in their data folder.</summary>
internal static class FaultClient
{
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan s_startPatience = TimeSpan.FromSeconds(15);
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(100);

    /// <summary>Sends one command and waits for the answer, of a daemon that is just starting until it is
    /// there.</summary>
    /// <exception cref="OperatorException">The daemon takes no faults, does not answer or refuses.</exception>
    public static async Task<FaultReply> SendAsync(
        DaemonProcess daemon,
        FaultCommand command,
        CancellationToken cancellation
    )
    {
        long began = Stopwatch.GetTimestamp();
        while (true)
        {
            if (await TrySendAsync(daemon, command, cancellation).ConfigureAwait(false) is { } reply)
            {
                return reply;
            }

            if (Stopwatch.GetElapsedTime(began) > s_startPatience)
            {
                throw new OperatorException(
                    $"{daemon.Name} is just starting or ending; try again in a moment, or see {daemon.LogFile}."
                );
            }

            await Task.Delay(s_poll, cancellation).ConfigureAwait(false);
        }
    }

    /// <summary>Sends one command and waits for the answer; null from a daemon that starts or ends at this moment,
    /// which has no faults.</summary>
    /// <exception cref="OperatorException">The daemon takes no faults, does not answer or refuses.</exception>
    public static async Task<FaultReply?> TrySendAsync(
        DaemonProcess daemon,
        FaultCommand command,
        CancellationToken cancellation
    )
    {
        string path = Path.Combine(daemon.Folder, FaultSocket.FileName);
        if (daemon.Pid is null)
        {
            throw new OperatorException(
                $"{daemon.Name} does not run, so no fault can be put into it; start it with 'storage daemon start "
                    + $"{daemon.Name}'."
            );
        }

        if (!File.Exists(path))
        {
            throw new OperatorException(
                $"{daemon.Name} takes no faults: {path} is missing. Daemons take them only where cluster.json says "
                    + $"\"fault_injection\": true, as '{OperatorCommands.Up}' writes it for new clusters; it counts "
                    + "from a daemon's next start."
            );
        }

        using var patience = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        patience.CancelAfter(s_patience);
        try
        {
            using var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
            await socket.ConnectAsync(new UnixDomainSocketEndPoint(path), patience.Token).ConfigureAwait(false);
            using var stream = new NetworkStream(socket);
            await stream
                .WriteAsync(
                    JsonSerializer.SerializeToUtf8Bytes(command, FaultMessagesJson.Default.FaultCommand),
                    patience.Token
                )
                .ConfigureAwait(false);
            await stream.WriteAsync("\n"u8.ToArray(), patience.Token).ConfigureAwait(false);
            using var reader = new StreamReader(stream);
            string? line = await reader.ReadLineAsync(patience.Token).ConfigureAwait(false);
            if (line is null)
            {
                return null;
            }

            FaultReply reply = JsonSerializer.Deserialize(line, FaultMessagesJson.Default.FaultReply)!;
            return reply.Error is null ? reply : throw new OperatorException($"{daemon.Name}: {reply.Error}");
        }
        catch (Exception e)
            when (e
                    is SocketException
                    {
                        SocketErrorCode: SocketError.ConnectionRefused or SocketError.AddressNotAvailable
                    }
                || e is IOException && daemon.Pid is null
            )
        {
            return null; // the file is that of a process before it, or is gone
        }
        catch (Exception e) when (e is SocketException or IOException or JsonException)
        {
            throw new OperatorException($"{daemon.Name} cannot be reached at {path}: {e.Message}", e);
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            throw new OperatorException(
                $"{daemon.Name} did not answer at {path} within {s_patience.TotalSeconds:0} "
                    + $"s{(daemon.IsPaused ? "; it is paused" : "")}."
            );
        }
    }
}

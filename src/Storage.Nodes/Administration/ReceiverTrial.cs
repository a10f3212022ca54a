using Grpc.Core;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Rpc.Admin;

namespace Storage.Nodes.Administration;

/// <summary><c>notify test</c>. Any monitor may have to raise an alarm from its own host, so each is called and sends a
/// test. Monitors of every release do that for the one who calls them.</summary>
public static class ReceiverTrial
{
    /// <summary>Has all monitors try a receiver at once.</summary>
    /// <returns>A reply whose message has a line for each monitor.</returns>
    /// <exception cref="OperatorException">One has failed, or cannot be asked. The message has all lines.</exception>
    /// <exception cref="RpcException">There is no such receiver, or the caller may not test it.</exception>
    public static async Task<ChangeReply> RunAsync(
        ClusterFile cluster,
        AdminClient admin,
        string receiver,
        CancellationToken cancellation
    )
    {
        MonStatusReply status = await admin.MonStatusAsync(new MonStatusRequest(), cancellationToken: cancellation);
        (bool IsTaken, string Line)[] results = await Task.WhenAll(status.Monitors.Select(TryAsync));
        string lines = string.Join('\n', results.Select(result => result.Line));
        int failed = results.Count(result => !result.IsTaken);
        return failed == 0
            ? new ChangeReply { Message = lines }
            : throw new OperatorException(
                $"the test has failed for {failed} of {results.Length} monitors, and any of them may have to send an "
                    + $"alarm:\n{lines}"
            );

        async Task<(bool, string)> TryAsync(MonitorInfo monitor)
        {
            using AdminClient one = (cluster with { Monitors = [MonitorEntry.Of(monitor)] }).ConnectAdmin();
            try
            {
                var request = new NotifyNameRequest { Name = receiver };
                return (true, (await one.NotifyTestAsync(request, cancellationToken: cancellation)).Message);
            }
            catch (RpcException e) when (e.StatusCode == StatusCode.FailedPrecondition)
            {
                return (false, e.Status.Detail);
            }
            catch (RpcException e) when (e.StatusCode is StatusCode.Unavailable or StatusCode.DeadlineExceeded)
            {
                return (false, $"mon.{monitor.Name} cannot be asked: {e.Status.Detail}");
            }
        }
    }
}

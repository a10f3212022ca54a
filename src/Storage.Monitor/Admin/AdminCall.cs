using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Admin;

/// <summary>A request of the admin API that this monitor has received and not answered yet.</summary>
internal sealed class AdminCall(
    AdminRequest request,
    Principal principal,
    Action<Refusal, ReadOnlyMemory<byte>> complete
)
{
    public Principal Principal => principal;

    /// <summary>The number by which this monitor matches the leader's answer.</summary>
    public ulong Id { get; set; }

    /// <summary>The id that the client gave the request, if any.</summary>
    public RequestId? ClientId { get; } = RequestId.Of(request.Id);

    /// <summary>The id by which all monitors recognize a repeat of the request.</summary>
    public RequestId RequestId { get; set; }

    /// <summary>What the client has said of the request's age. Else this monitor notes it when it first hands the
    /// request on, which guards its own repetitions.</summary>
    public long? FirstSentAfter { get; set; } = request.FirstSentAfter;

    public AdminOrigin Origin =>
        new(RequestId, principal, request.From ?? "") { FirstSentAfter = FirstSentAfter, Command = request.Command };

    public string Method { get; } = request.Method;

    public ReadOnlyMemory<byte> Body { get; } = request.Body;

    /// <inheritdoc cref="AdminRequest.BodyAsSent"/>
    public ReadOnlyMemory<byte> BodyAsSent { get; } = request.BodyAsSent;

    public Action<Refusal, ReadOnlyMemory<byte>> Complete { get; } = complete;

    public TimeSpan Deadline { get; set; }

    /// <summary>The monitor that the request was forwarded to; 0 while it waits for a leader.</summary>
    public ulong SentTo { get; set; }

    /// <summary>Whether this monitor leads, and is carrying the request out.</summary>
    public bool IsAtLeader { get; set; }

    /// <summary>Whether the request was ever forwarded, and so may be carried out at any later time.</summary>
    public bool WasSent { get; set; }
}

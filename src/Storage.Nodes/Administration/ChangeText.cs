using Storage.Rpc.Admin;

namespace Storage.Nodes.Administration;

/// <summary>Tells operators in one line what became of a change of the map.</summary>
public static class ChangeText
{
    /// <summary>Returns the monitor's message if it sent one; else <paramref name="done"/> or "unchanged".</summary>
    public static string Of(ChangeReply reply, string done) =>
        reply.Message.Length > 0 ? reply.Message
        : reply.Changed ? $"{done} (epoch {reply.Epoch})"
        : $"unchanged (epoch {reply.Epoch})";

    /// <summary>Returns the line for OSDs that were marked <paramref name="state"/>: in, out or down.</summary>
    public static string OfMarking(OsdIdsReply reply, string state) =>
        reply.Message.Length > 0 ? reply.Message
        : reply.Changed.Count > 0
            ? $"{string.Join(", ", reply.Changed.Select(id => $"osd.{id}"))} marked {state} (epoch {reply.Epoch})"
        : $"already {state}";
}

namespace Storage.Observability;

/// <summary>What a failure to deliver a message says about the next one.</summary>
public enum Blame
{
    /// <summary>The receiver is away, busy or set up wrongly, and would take no other message either.</summary>
    Receiver,

    /// <summary>It may be the receiver or this message, as when no answer comes.</summary>
    Unclear,

    /// <summary>The receiver has read this message, and refuses it.</summary>
    Message,
}

/// <summary>Why a receiver has not taken a message.</summary>
/// <param name="Reason">One line without a secret.</param>
/// <param name="Blame">Whether other messages are worth a try.</param>
public sealed record DeliveryFailure(string Reason, Blame Blame);

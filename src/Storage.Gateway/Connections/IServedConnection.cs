namespace Storage.Gateway;

/// <summary>What a <see cref="ConnectionTable{T}"/> needs of a protocol's connection. Called on the loop.</summary>
public interface IServedConnection
{
    /// <summary>When the peer came, by the loop's clock.</summary>
    TimeSpan AcceptedAt { get; }

    /// <summary>Whether it may make room for a newer connection, because it serves no volume.</summary>
    bool MayBeDisplaced { get; }

    /// <summary>Ends the connection to make room for a newer one, and logs that.</summary>
    void Displace();

    /// <summary>Ends the connection if its peer has been too slow since the last call, one period ago.</summary>
    void EndIfStalled();
}

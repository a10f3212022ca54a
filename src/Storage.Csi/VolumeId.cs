namespace Storage.Csi;

/// <summary>A volume's id is its UUID, which it keeps when it is renamed or moved.</summary>
internal readonly record struct VolumeId(Guid Uuid)
{
    /// <summary>What the services and the mapper take for the volume's name.</summary>
    public string Reference => $"id:{Uuid}";

    /// <summary>The id of a volume that the services have described.</summary>
    public static VolumeId Of(Contracts.Volume volume) => new(Guid.Parse(volume.Uuid));

    /// <summary>Reads a request's id; null if no volume can have it.</summary>
    /// <exception cref="RpcException">It is empty.</exception>
    public static VolumeId? TryParse(string text, string field = "volume_id") =>
        Guid.TryParseExact(CsiErrors.Require(text, field), "D", out Guid uuid) ? new VolumeId(uuid) : null;

    /// <summary>Reads the id of a volume that has to exist.</summary>
    /// <exception cref="RpcException">It is empty, or no volume can have it.</exception>
    public static VolumeId Parse(string text, string field = "volume_id") =>
        TryParse(text, field)
        ?? throw CsiErrors.NotFound(
            $"there is no volume {CsiErrors.Quote(text)}: an id is the UUID that 'storage volume info' shows"
        );

    public override string ToString() => Uuid.ToString();
}

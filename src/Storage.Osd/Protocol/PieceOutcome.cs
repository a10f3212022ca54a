namespace Storage.Osd.Protocol;

/// <summary>What became of a piece of a copied object, in the answer to it. The numbers are on the wire.</summary>
internal enum PieceOutcome : byte
{
    /// <summary>The receiver's disk has no room for it.</summary>
    NoRoom = 0,

    Taken = 1,

    /// <summary>A version that it was to build on is not there, or cannot be trusted. From format level 6 on, the
    /// answer ends with the versions that can be used instead.</summary>
    OtherBase = 2,
}

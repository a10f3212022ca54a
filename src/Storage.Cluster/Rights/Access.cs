namespace Storage.Cluster;

/// <summary>What somebody wants to do.</summary>
[Flags]
public enum Access : byte
{
    /// <summary>Nothing.</summary>
    None = 0,

    /// <summary>Look.</summary>
    Read = 1,

    /// <summary>Change.</summary>
    Write = 2,

    /// <summary>Both.</summary>
    All = Read | Write,
}

namespace Storage.Nfs;

/// <summary>The operations of NFS 4.1 and 4.2 that a share carries out (RFC 8881, section 16.2.1). It refuses the other
/// numbers from 3 to 75 as not supported.</summary>
public enum Nfs4Operation
{
#pragma warning disable CS1591 // each is explained in the RFC under the name at its side
    Access = 3,
    Close = 4,
    Commit = 5,
    Create = 6,
    GetAttributes = 9, // GETATTR
    GetHandle = 10, // GETFH
    Link = 11,
    Lock = 12,
    TestLock = 13, // LOCKT
    Unlock = 14, // LOCKU
    LookUp = 15,
    LookUpParent = 16, // LOOKUPP
    VerifyDifferent = 17, // NVERIFY
    Open = 18,
    DowngradeOpen = 21, // OPEN_DOWNGRADE
    PutHandle = 22, // PUTFH
    PutPublicHandle = 23, // PUTPUBFH
    PutRootHandle = 24, // PUTROOTFH
    Read = 25,
    ReadDirectory = 26, // READDIR
    ReadLink = 27,
    Remove = 28,
    Rename = 29,
    RestoreHandle = 31, // RESTOREFH
    SaveHandle = 32, // SAVEFH
    SecurityInfo = 33, // SECINFO
    SetAttributes = 34, // SETATTR
    Verify = 37,
    Write = 38,
    ControlBackChannel = 40, // BACKCHANNEL_CTL
    BindConnection = 41, // BIND_CONN_TO_SESSION
    ExchangeId = 42,
    CreateSession = 43,
    DestroySession = 44,
    FreeStateId = 45,
    SecurityInfoWithoutName = 52, // SECINFO_NO_NAME
    Sequence = 53,
    TestStateId = 55,
    DestroyClientId = 57,
    ReclaimComplete = 58,
    Allocate = 59,
    Deallocate = 62,
    Seek = 69,
    GetExtended = 72, // GETXATTR
    SetExtended = 73, // SETXATTR
    ListExtended = 74, // LISTXATTRS
    RemoveExtended = 75, // REMOVEXATTR
    Illegal = 10044,
#pragma warning restore CS1591
}

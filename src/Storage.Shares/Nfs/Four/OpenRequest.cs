using System.Text;
using Storage.Files;

namespace Storage.Nfs;

/// <summary>The arguments of OPEN (RFC 8881, section 18.16).</summary>
/// <param name="Access">What the owner wants to do.</param>
/// <param name="Denies">What others may not do meanwhile.</param>
/// <param name="Owner">Who on the client opens the file.</param>
internal sealed record OpenRequest(OpenModes Access, OpenModes Denies, string Owner)
{
    private const uint DelegationMask = 0xFF00;
    private const uint DelegationFlags = 0x3_0000;

    private enum Claim
    {
        ByName = 0,
        Reclaim = 1,
        ByHandle = 4,
        Last = 6,
    }

    private enum Creation
    {
        Unchecked = 0,
        Guarded = 1,
        Exclusive = 2,
        ExclusiveWithAttributes = 3,
    }

    /// <summary>What the client says about delegations; 0 for nothing.</summary>
    public uint WantedDelegation { get; private init; }

    /// <summary>The name in the current directory; null if the current file itself is opened.</summary>
    public byte[]? Name { get; private init; }

    /// <summary>The client had the file open on an earlier server.</summary>
    public bool IsReclaim { get; private init; }

    /// <summary>The file to be created; null if it has to exist.</summary>
    public NewFile? Creates { get; private init; }

    /// <summary>The attributes that <see cref="Creates"/> has.</summary>
    public AttributeSet Named { get; private init; }

    /// <summary>The marks that its client's record needs.</summary>
    public ClientMarks Marks => ClientMarks.Opens | (Denies == OpenModes.None ? 0 : ClientMarks.Denials);

    /// <summary>Reads the name of an open owner or a lock owner. The client's id in it counts for nothing.</summary>
    public static string ReadOwner(XdrReader from)
    {
        from.ReadUInt64();
        return Encoding.Latin1.GetString(from.ReadOpaque(ClientOwner.LongestName).Span);
    }

    /// <summary>Reads the modes of OPEN or OPEN_DOWNGRADE, and says whether they are valid.</summary>
    public static bool TryReadModes(XdrReader from, out OpenModes access, out OpenModes denies, out uint delegation)
    {
        (uint wanted, uint denied) = (from.ReadUInt32(), from.ReadUInt32());
        (access, denies, delegation) = (
            (OpenModes)(wanted & ~(DelegationMask | DelegationFlags)),
            (OpenModes)denied,
            wanted & DelegationMask
        );
        return access is >= OpenModes.Read and <= OpenModes.Both && denied <= (uint)OpenModes.Both;
    }

    public static NfsStatus Read(Compound compound, out OpenRequest request)
    {
        XdrReader from = compound.Arguments;
        from.ReadUInt32();
        bool isValid = TryReadModes(from, out OpenModes access, out OpenModes denies, out uint delegation);
        request = new OpenRequest(access, denies, ReadOwner(from)) { WantedDelegation = delegation };
        NfsStatus status = from.ReadBoolean() ? ReadCreation(compound, ref request) : NfsStatus.Ok;
        switch ((Claim)from.ReadAtMost((int)Claim.Last))
        {
            case Claim.ByName:
                NfsStatus ofName = compound.ReadName(out byte[] name);
                (request, status) = (request with { Name = name }, status == NfsStatus.Ok ? ofName : status);
                break;
            case Claim.Reclaim:
                from.ReadUInt32();
                request = request with { IsReclaim = true };
                break;
            case Claim.ByHandle:
                break;
            default:
                return NfsStatus.NotSupported; // the other claims are for delegations
        }

        return isValid && request is not { Creates: not null, Name: null } ? status : NfsStatus.Invalid;
    }

    private static NfsStatus ReadCreation(Compound compound, ref OpenRequest request)
    {
        var how = (Creation)compound.Arguments.ReadAtMost((int)Creation.ExclusiveWithAttributes);
        ulong? verifier = how >= Creation.Exclusive ? compound.Arguments.ReadUInt64() : null;
        (AttributeSet named, NewAttributes attributes) = (default, NewAttributes.None);
        NfsStatus status =
            how == Creation.Exclusive ? NfsStatus.Ok : Nfs4NewAttributes.Read(compound, out named, out attributes);
        request = request with
        {
            Named = named,
            Creates = new NewFile(FileType.Regular, attributes)
            {
                Verifier = verifier,
                MayExist = how == Creation.Unchecked,
                Holds = true,
            },
        };
        return status;
    }
}

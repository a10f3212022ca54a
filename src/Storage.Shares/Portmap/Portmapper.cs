using System.Net;
using System.Net.Sockets;
using System.Text;
using Storage.Cluster;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Nfs;

/// <summary>A version of an RPC program, and where it is served.</summary>
/// <param name="Program">The program's number.</param>
/// <param name="Version">Its version.</param>
/// <param name="IsTcp">False for UDP.</param>
/// <param name="Port">The port.</param>
public readonly record struct PortMapping(uint Program, uint Version, bool IsTcp, int Port)
{
    /// <summary>What a gateway serves at its port for NFS.</summary>
    public static PortMapping[] OfNfs(int port) =>
        [
            new(RpcLimits.NfsProgram, 3, true, port),
            new(RpcLimits.NfsProgram, 4, true, port),
            new(RpcLimits.MountProgram, 3, true, port),
        ];

    /// <summary>Writes the structure <c>rpcb</c> of versions 3 and 4.</summary>
    internal void Write(XdrWriter to, IPAddress address) =>
        to.Write(Program)
            .Write(Version)
            .WriteOpaque(NetworkIdAt(address))
            .WriteOpaque(UniversalAddressAt(address))
            .WriteOpaque([]); // its owner

    internal byte[] NetworkIdAt(IPAddress address) =>
        Encoding.ASCII.GetBytes(
            (IsTcp ? "tcp" : "udp") + (address.AddressFamily == AddressFamily.InterNetworkV6 ? "6" : "")
        );

    // RFC 5665, section 5.2.3. The scope of an IPv6 address means nothing to another machine.
    internal byte[] UniversalAddressAt(IPAddress address) =>
        Encoding.ASCII.GetBytes($"{new IPAddress(address.GetAddressBytes())}.{Port >> 8}.{Port & 0xFF}");
}

/// <summary>
/// Tells clients of NFS 3 the port of NFS and MOUNT (RFC 1833, versions 2 to 4). Its table is fixed, and it calls
/// nobody. The sender of a datagram may be forged, so none gets a reply that is longer than itself. It knows no
/// sockets, and is used on any thread.
/// </summary>
/// <param name="nfsPort">The TCP port of NFS and MOUNT.</param>
public sealed class Portmapper(int nfsPort)
{
    /// <summary>The most bytes of a call: two credentials of 400 bytes, and three short texts.</summary>
    public const int LongestCall = 2048;

    private const uint Program = 100_000;
    private const uint OldestVersion = 2;
    private const uint NewestVersion = 4;
    private const int LongestText = 256;

    private static readonly NfsConnection s_anybody = new(new ShareGrant("", true, false));

    private readonly PortMapping[] _table =
    [
        .. from isTcp in (bool[])[true, false]
        from version in (uint[])[4, 3, 2]
        select new PortMapping(Program, version, isTcp, ShareListening.PortmapperPort),
        .. PortMapping.OfNfs(nfsPort),
    ];

    private enum Procedure : uint
    {
        Null = 0,
        Set = 1,
        Unset = 2,
        Find = 3,
        Dump = 4,
        Forward = 5,
        FindVersion = 9,
    }

    /// <summary>The call that asks another portmapper to add or remove a mapping. Its reply goes to
    /// <see cref="IsGranted"/>.</summary>
    public static byte[] CallToChange(PortMapping mapping, IPAddress address, bool adds)
    {
        using var call = new XdrWriter();
        call.Write(1).Write(0).Write(RpcExchange.RpcVersion).Write(Program).Write(NewestVersion);
        call.Write((uint)(adds ? Procedure.Set : Procedure.Unset)).WriteHyper(0).WriteHyper(0); // no credentials
        mapping.Write(call, address);
        return call.ToArray();
    }

    /// <summary>Whether the reply to <see cref="CallToChange"/> says yes.</summary>
    public static bool IsGranted(ReadOnlySpan<byte> reply) =>
        RpcExchange.HasResults(reply) && reply[RpcExchange.ReplyHeaderBytes..] is [0, 0, 0, 1];

    /// <summary>Answers a call.</summary>
    /// <param name="call">The call, without a record's mark.</param>
    /// <param name="local">The address to which the client has sent it.</param>
    /// <param name="isTcp">False for a datagram.</param>
    /// <returns>Null if the bytes get no reply.</returns>
    public async ValueTask<byte[]?> AnswerAsync(ReadOnlyMemory<byte> call, IPAddress local, bool isTcp)
    {
        const int SystemError = 5;
        var question = new Question(_table, local.IsIPv4MappedToIPv6 ? local.MapToIPv4() : local, isTcp);
        using var reply = new XdrWriter();
        PageBuffer buffer = BufferPool.Shared.Rent(Math.Max(1, call.Length));
        try
        {
            call.Span.CopyTo(buffer.Span);
            await RpcExchange.AnswerAsync(question, buffer.Slice(0, call.Length), s_anybody, reply);
        }
        catch (MalformedDataException)
        {
            return null; // it is no call, and may be the reply of another server
        }
        finally
        {
            buffer.Release();
        }

        if (!isTcp && reply.Length > call.Length && call.Length >= RpcExchange.ReplyHeaderBytes)
        {
            reply.Rewind(new XdrMark(RpcExchange.ReplyHeaderBytes - sizeof(int), 0));
            reply.Write(SystemError);
        }

        return isTcp || (reply.Length <= call.Length && !question.IsForOthers) ? reply.ToArray() : null;
    }

    private sealed class Question(PortMapping[] table, IPAddress local, bool isTcp) : IRpcPrograms
    {
        /// <summary>It asks for a call to be forwarded. Clients broadcast those, and expect no refusal.</summary>
        public bool IsForOthers { get; private set; }

        public ValueTask<RpcAcceptance> DispatchAsync(uint program, uint version, RpcCall call)
        {
            if (program == Program && version is < OldestVersion or > NewestVersion)
            {
                call.Reply.Write(OldestVersion).Write(NewestVersion);
                return new(RpcAcceptance.ProgramMismatch);
            }

            return new(program == Program ? Answer(version, call) : RpcAcceptance.ProgramUnavailable);
        }

        private static uint ProtocolOf(PortMapping mapping) =>
            (uint)(mapping.IsTcp ? ProtocolType.Tcp : ProtocolType.Udp);

        private RpcAcceptance Answer(uint version, RpcCall call)
        {
            switch ((Procedure)call.Procedure, version)
            {
                case (Procedure.Null, _):
                    break;
                case (Procedure.Set or Procedure.Unset, _):
                    call.Reply.Write(false);
                    break;
                case (Procedure.Find, OldestVersion):
                    TellPort(call);
                    break;
                case (Procedure.Find, _) or (Procedure.FindVersion, NewestVersion):
                    TellAddress(call);
                    break;
                case (Procedure.Dump, _):
                    Dump(version, call.Reply);
                    break;
                default:
                    IsForOthers = (Procedure)call.Procedure == Procedure.Forward;
                    return RpcAcceptance.ProcedureUnavailable;
            }

            return RpcAcceptance.Success;
        }

        // Any version gets the port, and the client learns there which ones the program has.
        private void TellPort(RpcCall call)
        {
            XdrReader from = call.Arguments;
            (uint program, _, uint protocol) = (from.ReadUInt32(), from.ReadUInt32(), from.ReadUInt32());
            call.Reply.Write(Array.Find(table, one => one.Program == program && ProtocolOf(one) == protocol).Port);
        }

        private void TellAddress(RpcCall call)
        {
            XdrReader from = call.Arguments;
            (uint program, uint version) = (from.ReadUInt32(), from.ReadUInt32());
            byte[] network = from.ReadBytes(LongestText);
            PortMapping found = Array.Find(table, one =>
                one.Program == program
                && (one.Version == version || (Procedure)call.Procedure == Procedure.Find)
                && (network is [] ? one.IsTcp == isTcp : network.AsSpan().SequenceEqual(one.NetworkIdAt(local)))
            );
            call.Reply.WriteOpaque(found == default ? [] : found.UniversalAddressAt(local));
        }

        private void Dump(uint version, XdrWriter reply)
        {
            foreach (PortMapping one in table)
            {
                reply.Write(true);
                if (version == OldestVersion)
                {
                    reply.Write(one.Program).Write(one.Version).Write(ProtocolOf(one)).Write(one.Port);
                }
                else
                {
                    one.Write(reply, local);
                }
            }

            reply.Write(false);
        }
    }
}

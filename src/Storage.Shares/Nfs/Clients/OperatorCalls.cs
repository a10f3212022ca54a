using System.Text;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Nfs;

/// <summary>Writes the calls by which an operator asks a share's server about its clients, and reads their replies. The
/// server takes them only on connections whose grant <see cref="ShareGrant.IsOfOperator"/>.</summary>
public static class OperatorCalls
{
    /// <summary>The number of the program, from the range that RFC 5531 leaves to users.</summary>
    internal const uint Program = ClientIntroduction.Program + 1;

    internal const uint ListProcedure = 1;
    internal const uint EvictProcedure = 2;

    /// <summary>The most ids of one eviction.</summary>
    internal const int MostEvicted = 64;

    /// <summary>Asks for the clients.</summary>
    /// <param name="findsPaths">The server searches the paths of locked files, if that is quick.</param>
    public static byte[] List(bool findsPaths)
    {
        using XdrWriter call = Begin(ListProcedure);
        return call.Write(findsPaths).ToArray();
    }

    /// <summary>Ends at most 64 clients, by their <see cref="ListedClient.Id"/>s.</summary>
    public static byte[] Evict(string[] ids)
    {
        using XdrWriter call = Begin(EvictProcedure).Write(ids.Length);
        Array.ForEach(ids, id => call.WriteOpaque(Encoding.UTF8.GetBytes(id)));
        return call.ToArray();
    }

    /// <summary>Reads the reply to <see cref="List"/>.</summary>
    /// <exception cref="MalformedDataException">The server has refused the call, or the bytes are no reply.</exception>
    public static ClientRoll ReadRoll(byte[] reply) => Read(reply, from =>
        {
            var clients = new List<ListedClient>();
            while (from.ReadBoolean())
            {
                clients.Add(ListedClient.Read(from));
            }

            return new ClientRoll(clients, from.ReadAtMost(int.MaxValue), from.ReadAtMost(int.MaxValue));
        });

    /// <summary>Reads the reply to <see cref="Evict"/>.</summary>
    /// <returns>False if opens or locks are not free yet, because the volume has taken no write.</returns>
    /// <exception cref="MalformedDataException">The server has refused the call, or the bytes are no reply.</exception>
    public static bool ReadEviction(byte[] reply) => Read(reply, from => from.ReadBoolean());

    private static XdrWriter Begin(uint procedure)
    {
        var call = new XdrWriter();
        call.Write(1).Write(0).Write(RpcExchange.RpcVersion).Write(Program).Write(1).Write(procedure);
        call.WriteHyper(0).WriteHyper(0); // no credentials
        return call;
    }

    private static T Read<T>(byte[] reply, Func<XdrReader, T> read)
    {
        if (!RpcExchange.HasResults(reply))
        {
            throw new MalformedDataException("the share's server has refused the call");
        }

        PageBuffer buffer = BufferPool.Shared.Rent(reply.Length);
        try
        {
            reply.CopyTo(buffer.Span);
            return read(new(buffer.Slice(RpcExchange.ReplyHeaderBytes, reply.Length - RpcExchange.ReplyHeaderBytes)));
        }
        finally
        {
            buffer.Release();
        }
    }
}

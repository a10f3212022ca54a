using System.Text;
using Storage.Nfs;
using Storage.Reactor;

namespace Storage.Simulation.Shares;

/// <summary>Builds one COMPOUND of NFS 4.2.</summary>
public sealed class Nfs4Request : IDisposable
{
    private readonly XdrMark _count;
    private uint _operations;

    /// <summary>Begins a call.</summary>
    /// <param name="id">The number by which its reply is found.</param>
    /// <param name="user">The id of the user and of its group.</param>
    public Nfs4Request(uint id, uint user)
    {
        Id = id;
        WriteHeader(Writer, id, program: 100_003, version: 4, procedure: 1, user);
        _count = Writer.Write(0).Write(2).Mark;
        Writer.Write(0);
    }

    /// <summary>The number by which its reply is found.</summary>
    public uint Id { get; }

    /// <summary>The whole call.</summary>
    public XdrWriter Writer { get; } = new();

    /// <summary>Writes the header of any call, with the credentials of AUTH_SYS.</summary>
    public static XdrWriter WriteHeader(XdrWriter to, uint id, uint program, uint version, uint procedure, uint user) =>
        to.Write(id)
            .Write(0)
            .Write(2)
            .Write(program)
            .Write(version)
            .Write(procedure)
            .Write(1)
            .Write(20)
            .Write(0)
            .Write(0)
            .Write(user)
            .Write(user)
            .Write(0)
            .Write(0)
            .Write(0);

    /// <summary>Adds an operation, and returns the writer of its arguments.</summary>
    public XdrWriter Add(Nfs4Operation operation)
    {
        Writer.Patch(_count, ++_operations);
        return Writer.Write((int)operation);
    }

    /// <summary>Makes a file the current one; null stands for the root.</summary>
    public Nfs4Request Put(byte[]? handle)
    {
        _ = handle is null ? Add(Nfs4Operation.PutRootHandle) : Add(Nfs4Operation.PutHandle).WriteOpaque(handle);
        return this;
    }

    /// <summary>Adds an operation whose first argument is a name.</summary>
    public XdrWriter Add(Nfs4Operation operation, string name) =>
        Add(operation).WriteOpaque(Encoding.UTF8.GetBytes(name));

    /// <inheritdoc/>
    public void Dispose() => Writer.Dispose();
}

/// <summary>The reply to an <see cref="Nfs4Request"/>.</summary>
public sealed class Nfs4Reply : IDisposable
{
    /// <summary>Reads a reply up to its first operation.</summary>
    /// <param name="record">The reply, whose buffer this releases.</param>
    /// <exception cref="IOException">The server has refused the call as a whole.</exception>
    public Nfs4Reply(BufferSegment record)
    {
        Results = new XdrReader(record);
        Results.ReadFixed(8);
        if (Results.ReadUInt32() != 0 || Results.ReadUInt64() != 0 || Results.ReadUInt32() != 0)
        {
            Dispose();
            throw new IOException("the server has refused the call");
        }

        Status = (NfsStatus)Results.ReadUInt32();
        _ = (Results.ReadOpaque(), Results.ReadUInt32());
    }

    /// <summary>That of the last operation which has run.</summary>
    public NfsStatus Status { get; }

    /// <summary>Stands at the next results.</summary>
    public XdrReader Results { get; }

    /// <summary>An earlier server may have carried the same operations out.</summary>
    public bool IsRepeated { get; internal set; }

    /// <summary>Another reply has said meanwhile that its session is gone.</summary>
    internal bool IsOfLostSession { get; set; }

    /// <summary>Goes to the results of an operation, past operations without results.</summary>
    /// <exception cref="Nfs4Exception">An operation up to that one has failed.</exception>
    public XdrReader Skip(Nfs4Operation operation)
    {
        for (Nfs4Operation next = default; next != operation; )
        {
            next = (Nfs4Operation)Results.ReadUInt32();
            if ((NfsStatus)Results.ReadUInt32() is not NfsStatus.Ok and var status)
            {
                throw new Nfs4Exception(next, status, IsRepeated);
            }

            Results.ReadFixed(next == Nfs4Operation.Sequence && next != operation ? 36 : 0);
        }

        return Results;
    }

    /// <inheritdoc/>
    public void Dispose() => Results.Bytes.Buffer!.Release();
}

/// <summary>A server has refused an operation.</summary>
/// <param name="operation">The operation.</param>
/// <param name="status">Why.</param>
/// <param name="isRepeated">See <see cref="Nfs4Reply.IsRepeated"/>.</param>
public sealed class Nfs4Exception(Nfs4Operation operation, NfsStatus status, bool isRepeated)
    : IOException($"{operation} has ended with {status}")
{
    /// <summary>Why the operation was refused.</summary>
    public NfsStatus Status => status;

    /// <inheritdoc cref="Nfs4Reply.IsRepeated"/>
    public bool IsRepeated => isRepeated;
}

using Storage.Client;
using Storage.Reactor;

namespace Storage.Volumes;

/// <summary>The encryption or decryption of one <see cref="ObjectPart"/>, which goes with it to the loop that sends it.
/// </summary>
internal sealed class PartCipher : IDataWork
{
    private SectorCipher? _cipher;
    private long _offset;
    private BufferSegment _plain; // of a write that is not encrypted yet; its request holds the reference
    private BufferSegment _stored; // of a write
    private BufferSegment _decrypted; // of a read that a helper has carried out

    /// <summary>Whether its part has work for it.</summary>
    public bool IsPlanned => _cipher is not null;

    /// <summary>Plans a write.</summary>
    /// <returns>The buffer to send, which <see cref="BeforeSending"/> fills.</returns>
    public BufferSegment PlanWrite(SectorCipher cipher, long offset, BufferSegment plain)
    {
        (_cipher, _offset, _plain) = (cipher, offset, plain);
        return _stored = BufferPool.Shared.Rent(plain.Length).Slice(0, plain.Length);
    }

    /// <summary>Plans a read, which is the last step of its operation.</summary>
    public void PlanRead(SectorCipher cipher, long offset) => (_cipher, _offset) = (cipher, offset);

    public void BeforeSending()
    {
        TakeDecrypted().Buffer?.Release(); // of an earlier sending
        if (!_plain.IsEmpty)
        {
            _cipher!.Encrypt(_offset, _plain.Span, _stored.Span);
            _plain = default;
        }
    }

    public void AfterAnswer(OperationResult answer)
    {
        if (_stored.IsEmpty && answer is { IsOk: true, StepCount: > 0 })
        {
            _decrypted = _cipher!.Decrypt(_offset, answer.DataOf(answer.StepCount - 1).Span);
        }
    }

    /// <summary>What a read has brought, with its reference; empty if no helper has decrypted it.</summary>
    public BufferSegment TakeDecrypted()
    {
        (BufferSegment decrypted, _decrypted) = (_decrypted, default);
        return decrypted;
    }

    /// <summary>Makes it ready for another part.</summary>
    public void Clear()
    {
        TakeDecrypted().Buffer?.Release();
        _stored.Buffer?.Release();
        (_cipher, _plain, _stored) = (null, default, default);
    }
}

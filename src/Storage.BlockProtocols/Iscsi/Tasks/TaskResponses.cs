using Storage.Block;
using Storage.Scsi;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Storage.Iscsi;

/// <summary>The PDUs that a target sends for a SCSI command: R2T, Data-In and SCSI Response.</summary>
internal static class TaskResponses
{
    private const int HasStatus = 0x01,
        Underflow = 0x02,
        Overflow = 0x04;

    /// <summary>Asks for the data up to the end of the task's sequence.</summary>
    public static void SendReadyToTransfer(this PduWriter writer, IscsiTask task)
    {
        PduHeader header = writer.Begin(Opcode.ReadyToTransfer, PduHeader.Final, task.Tag);
        (header.Lun, header.TransferTag) = (task.Lun, task.TransferTag);
        (header.DataSN, header.BufferOffset) = (task.SentPdus++, task.ReceivedBytes);
        header[44] = task.SequenceEnd!.Value - task.ReceivedBytes;
        writer.Send();
    }

    /// <summary>Sends the task's data and status. A command that has data succeeds with its last Data-In.</summary>
    public static void SendOutcome(this PduWriter writer, IscsiTask task, bool usesDescriptorSense)
    {
        int answerLength = 0;
        foreach (VolumePiece piece in task.Answer)
        {
            answerLength += piece.Length;
        }

        // The residual is how far the host's expected length is from the command's (RFC 7143 §11.4.5).
        long excess =
            answerLength > 0 ? answerLength - (long)task.WantedBytes
            : task.WantedBytes > 0 ? -(long)task.WantedBytes
            : task.NamedBytes - (long)task.OfferedBytes;
        int residualFlag =
            excess > 0 ? Overflow
            : excess < 0 ? Underflow
            : 0;
        if (answerLength > 0 && task.WantedBytes > 0)
        {
            SendData(writer, task, (int)Math.Min(answerLength, task.WantedBytes), residualFlag, (uint)Math.Abs(excess));
            return;
        }

        PduHeader header = writer.BeginStatus(Opcode.Response, PduHeader.Final | residualFlag, task.Tag);
        (header.Bytes[3], header.DataSN) = ((byte)task.Status, task.SentPdus);
        header[44] = (uint)Math.Abs(excess);
        if (task.Status != ScsiStatus.CheckCondition)
        {
            writer.Send();
            return;
        }

        Span<byte> sense = stackalloc byte[2 + Sense.LongestBytes];
        int length = task.Sense.Write(sense[2..], usesDescriptorSense);
        WriteUInt16BigEndian(sense, (ushort)length);
        writer.Send(sense[..(2 + length)]);
    }

    private static void SendData(PduWriter writer, IscsiTask task, int total, int residualFlag, uint residual)
    {
        ReadOnlySpan<VolumePiece> pieces = task.Answer;
        (int segment, int burst) = (writer.Parameters.HostSegment, writer.Parameters.MaxBurst);
        for (int offset = 0, sentOfPiece = 0; offset < total; )
        {
            int restOfBurst = burst - (offset % burst);
            int length = Math.Min(total - offset, Math.Min(segment, restOfBurst));
            bool isLast = offset + length == total;
            PduHeader header = isLast
                ? writer.BeginStatus(Opcode.DataIn, PduHeader.Final | HasStatus | residualFlag, task.Tag)
                : writer.Begin(Opcode.DataIn, length == restOfBurst ? PduHeader.Final : 0, task.Tag);
            (header.TransferTag, header.DataSN, header.BufferOffset) = (PduHeader.NoTag, task.SentPdus++, (uint)offset);
            header[44] = isLast ? residual : 0;
            writer.Send(ref pieces, ref sentOfPiece, length);
            offset += length;
        }
    }
}

using System.Net.Sockets;
using System.Runtime.InteropServices;
using Storage.Nvme;

namespace Storage.Tests.Kit.Nvme;

/// <summary>A seeded session with valid framing and digests and with extreme fields. It ends with damaged PDUs, with a
/// cut, or not at all. Each command with valid framing must be answered.</summary>
/// <param name="random">The source of all choices.</param>
/// <param name="count">Told each status.</param>
internal sealed class RandomSession(Random random, Action<NvmeStatus> count)
{
    /// <returns>The host, whose connections may be in the middle of a command.</returns>
    public RawHost Run(int port, string subsystem, string hostName)
    {
        bool discovers = random.Next(6) == 0;
        var request = new ConnectRequest(discovers ? ConnectRequest.DiscoveryName : subsystem, hostName, Guid.Empty)
        {
            DisablesFlowControl = random.Next(2) == 0,
        };
        var host = new RawHost(port, request, random.Next(4), Pick(0, 0, 2, 31));
        SendStranger(host);
        for (int round = random.Next(1, 6); round > 0; round--)
        {
            SendAdminCommands(host.Admin);
            if (!discovers)
            {
                SendIoCommands(host.Io);
            }
        }

        EndBadly(discovers || random.Next(4) == 0 ? host.Admin : host.Io);
        return host;
    }

    private T Pick<T>(params T[] choices) => choices[random.Next(choices.Length)];

    private uint Extreme() =>
        Pick(0u, 1u, uint.MaxValue, (uint)random.Next(300), (uint)((1L << random.Next(33)) - random.Next(2)));

    private uint Mostly(uint usual) => random.Next(8) == 0 ? Extreme() : usual;

    private byte[] Bytes(long length)
    {
        byte[] bytes = new byte[length];
        random.NextBytes(bytes);
        return bytes;
    }

    // A connection whose Connect has extreme fields, and commands that do not wait for its answer.
    private void SendStranger(RawHost host)
    {
        RawQueue queue = host.Dial();
        byte[] data = new byte[ConnectRequest.DataLength];
        NvmeCommand connect = (random.Next(2) == 0 ? host.Request : host.RequestFor((ushort)Extreme())).Write(data);
        data[Pick(16, 17, 256, 300, 512, 1023)] ^= (byte)Pick(0, 0, 0, 1, 0xFF);
        (connect.Dword10, connect.Dword11, connect.Dword12) = (Mostly(connect.Dword10), Mostly(31), Extreme());
        NvmeCommand next = Pick(Commands.Identify(1), Commands.Configure(Extreme()), Commands.GetProperty(Extreme()));
        byte[] pdus = [.. queue.Capsule(ref connect, data, random.Next(4) > 0), .. queue.Capsule(ref next)];
        queue.Send(pdus);
        count(queue.Await(connect.Id).Status);
    }

    private void SendAdminCommands(RawQueue queue)
    {
        var ids = new List<ushort>();
        for (int left = random.Next(8); left > 0; left--)
        {
            NvmeCommand command = random.Next(7) switch
            {
                0 => Commands.Identify(Pick<uint>(0, 1, 2, 3, 5, 6, 7, 8, 0x1C, Extreme()), Mostly(1)),
                1 or 2 => Commands.GetLog(
                    Pick<uint>(0, 1, 2, 3, 4, 5, 0x0C, 0x12, 0x70, 0x70, 0x80, Extreme()),
                    Mostly(Pick(4u, 64u, 1024u, 4096u)),
                    Pick(0u, 0u, 1020u, Extreme())
                ),
                3 => Commands.Admin(
                    Pick(AdminOpcode.GetFeatures, AdminOpcode.SetFeatures),
                    Mostly(Pick(1u, 2u, 6u, 7u, 0x0Bu, 0x81u, 0x82u, 0x83u, 0x307u)),
                    Extreme(),
                    Mostly(1)
                ) with
                {
                    DataLength = Pick(0u, 0u, 16u, Extreme()),
                },
                4 => Commands.Admin(AdminOpcode.Abort, Pick(1u | ((uint)random.Next(40) << 16), Extreme())),
                5 => Commands.GetProperty(Pick(0u, 8u, 0x14u, 0x1Cu, Extreme()), random.Next(2) == 0),
                _ => new NvmeCommand
                {
                    Opcode = (byte)random.Next(0x10, 256),
                    Namespace = 2,
                    DataLength = Extreme(),
                },
            };

            // A keep-alive timeout would end the session at a time that the seed does not decide.
            if (command is not { Opcode: (byte)AdminOpcode.SetFeatures } || (byte)command.Dword10 != 0x0F)
            {
                ids.Add(queue.Submit(command with { Dword13 = Mostly(0), Dword14 = Mostly(0) }));
            }
        }

        ids.ForEach(id => count(queue.Await(id).Status));
    }

    private void SendIoCommands(RawQueue queue)
    {
        var ids = new List<ushort>();
        queue.PieceLength = Pick(1000, 4096, 1 << 20);
        for (int left = random.Next(12); left > 0; left--)
        {
            (NvmeCommand command, byte[]? data) = IoCommand();
            bool isPair = command.Opcode == (byte)IoOpcode.Compare && random.Next(2) == 0;
            command.Flags = isPair ? NvmeCommand.FusedFirst : Pick<byte>(0, 0, 0, 0, 0, 0, 0, 0, 2, 3);
            ids.Add(queue.Submit(command, data, data?.Length <= 8192 && random.Next(3) > 0));
            if (isPair)
            {
                command = command with { Opcode = (byte)Mostly(1), Flags = 2, Dword10 = Mostly(command.Dword10) };
                ids.Add(queue.Submit(command, data, data?.Length <= 8192 && random.Next(3) > 0));
            }
        }

        ids.ForEach(id => count(queue.Await(id).Status));
    }

    private (NvmeCommand Command, byte[]? Data) IoCommand()
    {
        IoOpcode opcode = Pick(Enum.GetValues<IoOpcode>());
        uint blocks = Pick(1u, 1u, 8u, 16u, 17u, (uint)random.Next(1, 100));
        NvmeCommand command = Commands.Io(opcode, Mostly((uint)random.Next(9000)) | ((ulong)Mostly(0) << 32));
        (command.Namespace, command.Dword12) = (Mostly(1), Mostly(blocks - 1));
        switch (opcode)
        {
            case IoOpcode.Read:
                return (command with { DataLength = Mostly(blocks * 512) }, null);
            case IoOpcode.Write or IoOpcode.Compare:
                return (command, Bytes(blocks * 512));
            case IoOpcode.DatasetManagement:
                return (
                    command with
                    {
                        Dword10 = Mostly(blocks - 1),
                        Dword11 = Mostly(4),
                    },
                    [.. Enumerable.Range(0, (int)blocks).SelectMany(_ => Commands.Range(Mostly(8), Mostly(9)))]
                );
            case IoOpcode.ReservationReport:
                return (command with { Dword10 = Mostly(63), Dword11 = Mostly(1), DataLength = Mostly(256) }, null);
            case >= IoOpcode.ReservationRegister:
                command.Dword10 = Mostly((uint)(random.Next(3) | (random.Next(8) << 8)));
                byte[] keys = [.. MemoryMarshal.AsBytes([(long)random.Next(3), random.Next(3)])];
                return (command, opcode == IoOpcode.ReservationRelease ? keys[..8] : keys);
            default:
                return (command with { DataLength = Mostly(0) }, null);
        }
    }

    private void EndBadly(RawQueue queue)
    {
        var bytes = new List<byte>();
        for (int left = random.Next(1, 8); left > 0; left--)
        {
            (NvmeCommand command, byte[]? data) = IoCommand();
            command = Pick(
                command,
                command,
                command with
                {
                    Flags = NvmeCommand.FusedFirst,
                },
                Commands.Configure(Pick(0u, Commands.Enabled, Commands.Enabled | 0x4000)),
                Commands.Admin(AdminOpcode.AsyncEventRequest)
            );
            byte[] pdu = queue.Capsule(ref command, data, random.Next(2) == 0);
            byte[] piece = queue.HostData(command.Id, (ushort)random.Next(4), (int)Mostly(0), data ?? Bytes(4));
            bytes.AddRange(Damage(pdu));
            bytes.AddRange(random.Next(3) == 0 ? Damage(piece) : []);
        }

        try
        {
            queue.Send([.. bytes]);
            if (random.Next(2) == 0)
            {
                queue.Socket.Shutdown(SocketShutdown.Send);
                queue.AwaitEnd();
            }
        }
        catch (SocketException e) when (e.SocketErrorCode != SocketError.TimedOut)
        {
            // The server has ended the connection at an earlier PDU.
        }
    }

    private byte[] Damage(byte[] pdu)
    {
        switch (random.Next(10))
        {
            case 0:
                pdu[random.Next(4)] = (byte)Extreme();
                break;
            case 1:
                BitConverter.GetBytes(Extreme()).CopyTo(pdu, 4 * random.Next(1, Math.Min(pdu.Length / 4, 18)));
                break;
            case 2:
                pdu[random.Next(pdu.Length)] ^= (byte)(1 << random.Next(8));
                break;
            case 3:
                return pdu[..random.Next(pdu.Length)];
        }

        return pdu;
    }
}

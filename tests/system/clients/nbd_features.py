"""Has libnbd use each option, command and flag that the NBD server offers. NbdToolTests runs this under nbdsh."""

import errno
import random

import nbd

BLOCK = 1 << 16
SIZE = 64 << 20
HOLE = nbd.STATE_HOLE | nbd.STATE_ZERO


def use_all(port: int) -> None:
    """The server has the export 'disk' of 64 MiB, and others."""
    for style in "extended", "structured", "simple", "oldest":
        client = connect(port, style)
        use_commands(client, random.Random(style).randbytes(BLOCK))
        if client.get_structured_replies_negotiated():
            use_structured_replies(client, connect(port, style))
        client.shutdown()
        print(f"{style}: used")


def connect(port: int, style: str) -> nbd.NBD:
    client = nbd.NBD()
    knows_extended = hasattr(client, "set_request_extended_headers")  # from libnbd 1.18 on
    is_structured = style in ("extended", "structured")
    if knows_extended:
        client.set_request_extended_headers(style == "extended")
    client.set_request_structured_replies(is_structured)
    client.set_export_name("disk")
    if style == "oldest":
        client.set_handshake_flags(0)  # this leaves NBD_OPT_EXPORT_NAME, whose reply is padded with zeroes
    else:
        client.set_opt_mode(True)
        client.set_full_info(True)
        client.add_meta_context(nbd.CONTEXT_BASE_ALLOCATION)
    client.connect_tcp("127.0.0.1", str(port))
    if style != "oldest":
        use_options(client, is_structured)
    assert client.get_structured_replies_negotiated() == is_structured
    assert not knows_extended or client.get_extended_headers_negotiated() == (style == "extended")
    assert client.get_size() == SIZE
    return client


def use_options(client: nbd.NBD, is_structured: bool) -> None:
    names: list[str] = []
    client.opt_list(lambda name, _: names.append(name))
    assert "disk" in names, names
    client.opt_info()
    assert client.get_canonical_export_name() == "disk"
    sizes = [client.get_block_size(kind) for kind in (nbd.SIZE_MINIMUM, nbd.SIZE_PREFERRED, nbd.SIZE_MAXIMUM)]
    assert sizes == [1, 4096, 32 << 20], sizes
    if is_structured or hasattr(client, "set_request_extended_headers"):  # an older libnbd would not ask
        client.opt_list_meta_context(names.append)
        assert names[-1] == nbd.CONTEXT_BASE_ALLOCATION, names
    client.opt_go()


def use_commands(client: nbd.NBD, data: bytes) -> None:
    """libnbd refuses to send what the server has not offered."""
    for flags in 0, nbd.CMD_FLAG_FUA, nbd.CMD_FLAG_NO_HOLE, nbd.CMD_FLAG_FAST_ZERO:
        client.pwrite(data, 1, nbd.CMD_FLAG_FUA)
        client.zero(BLOCK - 2, 2, flags)
        assert client.pread(BLOCK, 1) == data[:1] + bytes(BLOCK - 2) + data[-1:]
    longest = data * ((32 << 20) // BLOCK)
    client.pwrite(longest, 0)
    client.flush()
    client.cache(BLOCK, 0)
    assert client.pread(len(longest), 0) == longest
    client.trim(SIZE, 0, nbd.CMD_FLAG_FUA)
    assert client.pread(BLOCK, 0) == bytes(BLOCK)

    client.set_strict_mode(client.get_strict_mode() & ~nbd.STRICT_BOUNDS)
    try:
        client.pwrite(data, SIZE - 1)
    except nbd.Error as refusal:
        assert refusal.errnum == errno.ENOSPC, refusal
    else:
        raise AssertionError("a write beyond the end has succeeded")
    assert client.pread(1, SIZE - 1) == bytes(1)


def use_structured_replies(client: nbd.NBD, other: nbd.NBD) -> None:
    assert client.can_multi_conn()
    other.pwrite(b"x" * BLOCK, BLOCK)
    other.shutdown()
    chunks: list[tuple[int, bytes]] = []
    for offset in SIZE - BLOCK, BLOCK:
        client.pread_structured(
            BLOCK, offset, lambda data, _at, kind, _error: chunks.append((kind, bytes(data))), nbd.CMD_FLAG_DF
        )
    assert chunks == [(nbd.READ_HOLE, bytes(BLOCK)), (nbd.READ_DATA, b"x" * BLOCK)]
    answers: list[list[int]] = []
    for flags in 0, nbd.CMD_FLAG_REQ_ONE:
        client.block_status(SIZE, 0, lambda _context, _at, extents, _error: answers.append(extents), flags)
    assert answers == [[BLOCK, HOLE, BLOCK, 0, SIZE - 2 * BLOCK, HOLE], [BLOCK, HOLE]], answers

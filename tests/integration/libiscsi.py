"""libiscsi, the initiator of QEMU, for commands that its programs do not send."""
import ctypes
import struct

HOST = "iqn.2026-01.com.example:host1"
GOOD, CHECK_CONDITION, BUSY, CONFLICT = 0, 2, 8, 0x18
ATTENTION, MISCOMPARE = 6, 0xe
SECTOR = 512

lib = ctypes.CDLL("libiscsi.so.7")
lib.iscsi_get_error.restype = ctypes.c_char_p


class Task(ctypes.Structure):
    """The beginning of struct scsi_task."""
    _fields_ = (("status", ctypes.c_int), ("command", ctypes.c_int * 7),
                ("residual_kind", ctypes.c_int), ("residual", ctypes.c_size_t),
                ("sense_format", ctypes.c_ubyte), ("key", ctypes.c_int), ("code", ctypes.c_int))


class Data(ctypes.Structure):
    _fields_ = (("size", ctypes.c_size_t), ("data", ctypes.c_char_p))


class Url(ctypes.Structure):
    """The beginning of struct iscsi_url."""
    _fields_ = (("portal", ctypes.c_char * 256),)


lib.iscsi_create_context.restype = ctypes.c_void_p
lib.iscsi_parse_full_url.restype = ctypes.POINTER(Url)
lib.scsi_create_task.restype = lib.iscsi_scsi_command_sync.restype = ctypes.POINTER(Task)


class Session:
    """At LUN 0, always with the same ISID. ConnectionError says what libiscsi does."""

    def __init__(self, url, initiator=HOST, reconnects=True):
        self.attentions = []  # the sense codes of those that `command` has met
        self.context = ctypes.c_void_p(lib.iscsi_create_context(initiator.encode()))
        parsed = lib.iscsi_parse_full_url(self.context, url.encode())
        lib.iscsi_set_isid_random(self.context, 1, 0)
        lib.iscsi_set_session_type(self.context, 2)
        # In place of the pings of other initiators.
        lib.iscsi_set_tcp_keepidle(self.context, 2)
        lib.iscsi_set_tcp_keepintvl(self.context, 1)
        lib.iscsi_set_tcp_keepcnt(self.context, 30)
        if lib.iscsi_full_connect_sync(self.context, parsed.contents.portal, 0) != 0:
            said = lib.iscsi_get_error(self.context).decode()
            self.__exit__()
            raise ConnectionError(said)
        lib.iscsi_set_noautoreconnect(self.context, not reconnects)

    def __enter__(self):
        return self

    def __exit__(self, *error):
        lib.iscsi_destroy_context(self.context)

    def command(self, cdb, out=b"", in_bytes=0):
        """(status, sense key, what it has answered). As hosts do, it repeats what is answered
        "busy" or "attention"."""
        while True:
            answer = ctypes.create_string_buffer(in_bytes)
            task = lib.scsi_create_task(len(cdb), cdb, 2 if out else 1 if in_bytes else 0,
                                        len(out) or in_bytes)
            if in_bytes:
                lib.scsi_task_add_data_in_buffer(task, in_bytes, answer)
            data = ctypes.byref(Data(len(out), out)) if out else None
            if not lib.iscsi_scsi_command_sync(self.context, 0, task, data):
                raise ConnectionError(lib.iscsi_get_error(self.context).decode())
            status, key = task.contents.status, task.contents.key
            if (status, key) == (CHECK_CONDITION, ATTENTION):
                self.attentions.append(task.contents.code)
            lib.scsi_free_scsi_task(task)
            if status > 0xff:
                raise ConnectionError(lib.iscsi_get_error(self.context).decode())
            if status != BUSY and (status, key) != (CHECK_CONDITION, ATTENTION):
                return status, key, answer.raw

    def good(self, cdb, out=b"", in_bytes=0):
        status, key, answer = self.command(cdb, out, in_bytes)
        if status != GOOD:
            raise OSError(f"command {cdb[0]:#x} has ended with status {status:#x}, key {key:#x}")
        return answer

    def size_bytes(self):
        return (struct.unpack(">II", self.good(b"\x25" + bytes(9), in_bytes=8))[0] + 1) * SECTOR

    def read(self, sector, count=1):
        return self.good(struct.pack(">BxQI2x", 0x88, sector, count), in_bytes=count * SECTOR)

    def write(self, sector, data):
        self.good(struct.pack(">BxQI2x", 0x8a, sector, len(data) // SECTOR), data)

    def compare_and_write(self, sector, expected, data):
        """Whether it was written."""
        outcome = self.command(struct.pack(">BxQI2x", 0x89, sector, 1), expected + data)[:2]
        if outcome[0] != GOOD and outcome != (CHECK_CONDITION, MISCOMPARE):
            raise OSError(f"COMPARE AND WRITE has ended with {outcome}")
        return outcome[0] == GOOD

    def change_reservations(self, action, key, other_key=0, kind=0, all_ports=False):
        """PERSISTENT RESERVE OUT; its status."""
        return self.command(struct.pack(">BBB2xIx", 0x5f, action, kind, 24),
                            struct.pack(">QQ4xB3x", key, other_key, 4 if all_ports else 0))[0]

    def ask_reservations(self, action):
        return self.good(struct.pack(">BB5xHx", 0x5e, action, 1024), in_bytes=1024)

    def vital_data(self, page):
        return self.good(struct.pack(">BBBHx", 0x12, 1, page, 1024), in_bytes=1024)

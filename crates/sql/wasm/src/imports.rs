//! The functions that a guest can import: `mainstem_v1`, and as much of WASI as the runtimes of
//! languages need to start.
use crate::{limits::Account, values::check_signature};
use ksql_plan::eval::Scratch;
use wasmi::{
    Caller, Error, Extern, Func, FuncType, ImportType, Memory, Store, TrapCode, Val,
    ValType::{self, I32, I64},
};

const WASI: &str = "wasi_snapshot_preview1";
const SUCCESS: i32 = 0;
const BAD_DESCRIPTOR: i32 = 8;

/// What a call of the host costs, besides one unit for each byte.
const CALL_FUEL: u64 = 100;
/// What is kept of a call's output, and of a message.
const MAX_TEXT_BYTES: usize = 2048;

/// The functions of WASI for files and sockets. No descriptor is valid for them.
const WITHOUT_FILES: &str = "fd_advise fd_allocate fd_close fd_datasync fd_fdstat_get fd_fdstat_set_flags \
     fd_fdstat_set_rights fd_filestat_get fd_filestat_set_size fd_filestat_set_times fd_pread \
     fd_prestat_dir_name fd_prestat_get fd_pwrite fd_read fd_readdir fd_renumber fd_seek fd_sync \
     fd_tell path_create_directory path_filestat_get path_filestat_set_times path_link path_open \
     path_readlink path_remove_directory path_rename path_symlink path_unlink_file sock_accept \
     sock_recv sock_send sock_shutdown";

/// What a guest has said about its result.
pub(crate) enum Reply {
    Bytes(Vec<u8>),
    Null,
    Failure(String),
}

/// The host's side of an instance.
#[derive(Default)]
pub(crate) struct State {
    pub account: Account,
    pub memory: Option<Memory>,
    pub reply: Option<Reply>,
    pub output: Vec<u8>,
    pub now_ms: i64,
    pub seed: u64,
    /// The monotonic clock. Only reading it and sleeping move it.
    elapsed_ns: u64,
}

/// One call of the host.
pub(crate) struct HostCall<'a> {
    memory: &'a mut [u8],
    state: &'a mut State,
    arguments: &'a [Val],
    fuel: u64,
}

type Body = fn(&mut HostCall<'_>) -> Result<i32, Error>;

/// The module, the name, the parameters and the body of each import.
const IMPORTS: &[(&str, &str, &[ValType], Body)] = &[
    ("mainstem_v1", "result", &[I32; 2], |call| {
        call.reply(|bytes| Reply::Bytes(bytes.to_vec()))
    }),
    ("mainstem_v1", "null", &[], |call| {
        call.reply(|_| Reply::Null)
    }),
    ("mainstem_v1", "fail", &[I32; 2], |call| {
        call.reply(|bytes| {
            Reply::Failure(
                String::from_utf8_lossy(&bytes[..bytes.len().min(MAX_TEXT_BYTES)]).into(),
            )
        })
    }),
    // AssemblyScript imports this unless it is told otherwise.
    ("env", "abort", &[I32; 4], |call| {
        Err(Error::new(format!("abort in line {}", call.argument(2))))
    }),
    (WASI, "proc_exit", &[I32], |call| {
        Err(Error::new(format!("proc_exit({})", call.argument(0))))
    }),
    (WASI, "args_get", &[I32; 2], |_| Ok(SUCCESS)),
    (WASI, "args_sizes_get", &[I32; 2], no_sizes),
    (WASI, "environ_get", &[I32; 2], |_| Ok(SUCCESS)),
    (WASI, "environ_sizes_get", &[I32; 2], no_sizes),
    (WASI, "sched_yield", &[], |_| Ok(SUCCESS)),
    (WASI, "clock_res_get", &[I32; 2], |call| {
        call.write(call.argument(1), &1_000_000_u64.to_le_bytes())
    }),
    (WASI, "clock_time_get", &[I32, I64, I32], clock),
    (WASI, "random_get", &[I32; 2], random),
    (WASI, "fd_write", &[I32; 4], print),
    (WASI, "poll_oneoff", &[I32; 4], sleep),
];

/// Returns the type and the body of an import, or why there is none.
pub(crate) fn find(import: &ImportType<'_>) -> Result<(FuncType, Body), String> {
    let module = import.module();
    let name = import.name();
    let unknown = || {
        format!(
            "the module has the unknown import `{module}.{name}`; only functions of \
             `mainstem_v1` and `{WASI}` exist"
        )
    };
    let found = import.ty().func().ok_or_else(unknown)?;
    let (parameters, body): (_, Body) =
        match IMPORTS.iter().find(|it| (it.0, it.1) == (module, name)) {
            Some((.., parameters, body)) => (*parameters, *body),
            None if module == WASI && WITHOUT_FILES.split(' ').any(|it| it == name) => {
                (found.params(), |_| Ok(BAD_DESCRIPTOR))
            }
            None => return Err(unknown()),
        };

    let result = (module == WASI && name != "proc_exit").then_some(I32);
    check_signature(found, parameters, result.as_slice())
        .map_err(|reason| format!("the import `{module}.{name}` {reason}"))?;
    Ok((found.clone(), body))
}

pub(crate) fn link(store: &mut Store<State>, import: &ImportType<'_>) -> Result<Extern, String> {
    let (kind, body) = find(import)?;
    let run = move |mut caller: Caller<'_, State>, arguments: &[Val], results: &mut [Val]| {
        let fuel = caller.get_fuel()?;
        let (memory, state) = match caller
            .data()
            .memory
            .or_else(|| caller.get_export("memory")?.into_memory())
        {
            Some(memory) => memory.data_and_store_mut(&mut caller),
            None => (&mut [][..], caller.data_mut()),
        };

        let mut call = HostCall {
            memory,
            state,
            arguments,
            fuel,
        };
        call.charge(CALL_FUEL)?;
        results.fill(Val::I32(body(&mut call)?));

        let fuel = call.fuel;
        caller.set_fuel(fuel)
    };
    Ok(Func::new(store, kind, run).into())
}

impl HostCall<'_> {
    fn argument(&self, index: usize) -> u64 {
        self.arguments
            .get(index)
            .and_then(Val::i32)
            .unwrap_or(0)
            .cast_unsigned()
            .into()
    }

    fn charge(&mut self, fuel: u64) -> Result<(), Error> {
        self.fuel = self.fuel.checked_sub(fuel).ok_or(TrapCode::OutOfFuel)?;
        Ok(())
    }

    fn bytes(&mut self, pointer: u64, length: u64) -> Result<&mut [u8], Error> {
        if pointer + length > self.memory.len() as u64 {
            return Err(Error::new(format!(
                "{length} bytes at {pointer} are outside its memory"
            )));
        }
        self.charge(length)?;
        Ok(&mut self.memory[pointer as usize..][..length as usize])
    }

    fn number(&mut self, pointer: u64, length: u64) -> Result<u64, Error> {
        Ok(self
            .bytes(pointer, length)?
            .iter()
            .rfold(0, |number, byte| (number << 8) | u64::from(*byte)))
    }

    fn write(&mut self, pointer: u64, bytes: &[u8]) -> Result<i32, Error> {
        self.bytes(pointer, bytes.len() as u64)?
            .copy_from_slice(bytes);
        Ok(SUCCESS)
    }

    /// The last reply counts, unless an earlier one is a failure.
    fn reply(&mut self, make: fn(&[u8]) -> Reply) -> Result<i32, Error> {
        if !matches!(self.state.reply, Some(Reply::Failure(_))) {
            self.state.reply = Some(make(self.bytes(self.argument(0), self.argument(1))?));
        }
        Ok(SUCCESS)
    }
}

fn no_sizes(call: &mut HostCall<'_>) -> Result<i32, Error> {
    call.write(call.argument(0), &[0; 4])?;
    call.write(call.argument(1), &[0; 4])
}

fn clock(call: &mut HostCall<'_>) -> Result<i32, Error> {
    const REAL_TIME: u64 = 0;
    call.state.elapsed_ns = call.state.elapsed_ns.saturating_add(1000);
    let time = match call.argument(0) {
        REAL_TIME => call.state.now_ms.unsigned_abs().saturating_mul(1_000_000),
        _ => call.state.elapsed_ns,
    };
    call.write(call.argument(2), &time.to_le_bytes())
}

fn random(call: &mut HostCall<'_>) -> Result<i32, Error> {
    let mut generator = Scratch::new(0, call.state.seed);
    call.bytes(call.argument(0), call.argument(1))?
        .fill_with(|| generator.random() as u8);
    call.state.seed = generator.random();
    Ok(SUCCESS)
}

fn print(call: &mut HostCall<'_>) -> Result<i32, Error> {
    if !matches!(call.argument(0), 1 | 2) {
        return Ok(BAD_DESCRIPTOR);
    }
    let mut written = 0;
    for index in 0..call.argument(2) {
        let vector = call.argument(1) + 8 * index;
        let pointer = call.number(vector, 4)?;
        let length = call.number(vector + 4, 4)?;
        let kept = (MAX_TEXT_BYTES - call.state.output.len()).min(length as usize);
        let bytes = call.bytes(pointer, length)?[..kept].to_vec();
        call.state.output.extend(bytes);
        written += length;
    }
    call.write(call.argument(3), &written.to_le_bytes()[..4])
}

/// Answers each subscription at once. It has 48 bytes, and its event has 32.
fn sleep(call: &mut HostCall<'_>) -> Result<i32, Error> {
    const CLOCK: u8 = 0;
    let count = call.argument(2);
    for index in 0..count {
        let subscription = call.argument(0) + 48 * index;
        let mut event = [0; 32];
        event[..8].copy_from_slice(call.bytes(subscription, 8)?);
        event[10] = call.bytes(subscription + 8, 1)?[0];
        if event[10] == CLOCK {
            call.state.elapsed_ns = call
                .number(subscription + 24, 8)?
                .saturating_add(call.state.elapsed_ns);
        } else {
            event[8] = BAD_DESCRIPTOR as u8;
        }
        call.write(call.argument(1) + 32 * index, &event)?;
    }
    call.write(call.argument(3), &count.to_le_bytes()[..4])
}

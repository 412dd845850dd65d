import { Deadline } from "./deadline.js";
import { bytes, type Data } from "./keys.js";
import { acquire, checkLockOptions, holder, poll } from "./lock.js";
import type { Leader, Lock, LockKey, LockOptions } from "./lock.js";
import { CALL, type CallOptions, checkOptions } from "./options.js";

/** An election on one key: a lock whose holder publishes a value. Its waits have no default timeout. */
export class Election {
  constructor(private readonly target: LockKey) {}

  /** Waits until it is elected. Releasing the result resigns. */
  async campaign(value: Data, options: LockOptions): Promise<Lock> {
    checkLockOptions(options);
    return acquire(this.target, bytes(value), options);
  }

  /** Returns the current leader. */
  async leader(options?: CallOptions): Promise<Leader | undefined> {
    checkOptions(options, CALL);
    return holder(this.target, new Deadline(options?.timeoutMs ?? this.target.timeoutMs, options?.signal));
  }

  /** Waits until the leader differs from `known`, and returns it. A term under 100 ms may be missed. */
  async changed(known: Leader | undefined, options: CallOptions = {}): Promise<Leader | undefined> {
    checkOptions(options, CALL);
    const differing = async (deadline: Deadline) => {
      const leader = await holder(this.target, deadline);
      const same =
        leader && known ? leader.token === known.token && leader.value.equals(known.value) : !leader && !known;
      return same ? undefined : { leader };
    };
    return (await poll(this.target, options, "the leader did not change within the timeout", differing)).leader;
  }
}

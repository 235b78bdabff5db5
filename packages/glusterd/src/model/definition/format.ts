/**
 * The formats of the pool's state. A definition has the lowest format that expresses it, so that
 * servers of an earlier release stay members until a feature needs more. It never goes down.
 */

export const Format = {
  /** Peers, volumes and operations. */
  VOLUMES: 1,
  /** Adds sections. */
  SECTIONS: 2,
  /** Adds jobs that move no data, maintenance, and the record of the format itself. */
  JOBS: 3,
  /** Adds volume features that earlier releases would ignore, such as secure volumes. */
  FEATURES: 4,
  /** Adds a client's earlier credentials, a second authority of secure volumes, and quota tokens. */
  RENEWALS: 5,
  /** Adds the switches of a share, such as privileged ports and encryption. */
  SHARE_SWITCHES: 6,
  /** Adds the destinations of alerts, and the least severity of a webhook. */
  ALERTS: 6,
  /** Servers write a volume's growth into its volfiles. The stored state does not need this format. */
  GROWTH: 6,
  /** Adds chats other than Slack, a chat's authority, and a mail's greeting. */
  CHATS: 7,
  /** A rebalance accepts uneven layouts. The stored state does not need this format. */
  PLANNED_LAYOUTS: 7,
} as const

/** The newest format that this release reads. */
export const FORMAT_MAX: number = Math.max(...Object.values(Format))

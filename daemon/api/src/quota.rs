//! Weights and the amounts of quotas as clients write them, for all dialects.

use drover_core::model::frameworks::quota::QuotaResource;

/// Maximum weight of a role.
const WEIGHT_MAX: f64 = 1_000_000.0;

/// Maximum amount, in thousandths of a CPU, bytes or GPUs: an exbibyte.
const AMOUNT_MAX: f64 = (1u64 << 60) as f64;

/// The same for custom resources: the guarantees of all roles must have an exact sum.
const CUSTOM_AMOUNT_MAX: f64 = (1u64 << 50) as f64;

/// Converts a weight to thousandths.
pub fn weight_milli(weight: f64) -> Result<u64, String> {
    let milli = (weight * 1000.0).round();
    match (1.0..=WEIGHT_MAX * 1000.0).contains(&milli) {
        true => Ok(milli as u64),
        false => Err(format!("must be a number from 0.001 to {WEIGHT_MAX}")),
    }
}

/// Converts an amount. `unit`: the number of thousandths of a CPU or of a custom resource, bytes or GPUs in 1.
pub fn amount(resource: &QuotaResource, value: f64, unit: u64) -> Result<u64, String> {
    let amount = (value * unit as f64).round();
    let most = if matches!(resource, QuotaResource::Custom(_)) { CUSTOM_AMOUNT_MAX } else { AMOUNT_MAX };
    if !(0.0..=most).contains(&amount) {
        return Err("must not be negative or too large".to_owned());
    }
    if *resource == QuotaResource::Gpus && value.fract() != 0.0 {
        return Err("must be a whole number".to_owned());
    }
    Ok(amount as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn weights_and_amounts_are_rounded_or_rejected() {
        for (weight, expected) in
            [(1.0, Some(1000)), (0.0015, Some(2)), (0.0001, None), (-1.0, None), (f64::NAN, None), (1e7, None)]
        {
            assert_eq!(weight_milli(weight).ok(), expected, "{weight}");
        }
        for (resource, value, unit, expected) in [
            (QuotaResource::Cpus, 0.25, 1000, Some(250)),
            (QuotaResource::Mem, 1.5, 1 << 20, Some(3 << 19)),
            (QuotaResource::Gpus, 2.0, 1, Some(2)),
            (QuotaResource::Gpus, 0.5, 1, None),
            (QuotaResource::Disk, -1.0, 1, None),
            (QuotaResource::Disk, f64::INFINITY, 1, None),
        ] {
            assert_eq!(amount(&resource, value, unit).ok(), expected, "{resource:?} {value}");
        }
    }
}
